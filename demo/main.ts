import { KeeperError, type Labels } from '../src/index.ts'
import { Canvas } from './canvas.ts'
import { DevicesPanel } from './devices.ts'
import { byId, h, onPress, saying } from './dom.ts'
import { Failover } from './failover.ts'
import { showFailure } from './failure.ts'
import { Frames } from './frames.ts'
import { GossipChannel, type Status } from './gossip.ts'
import './handle.ts'
import { Handover } from './handover.ts'
import { InsidePanel } from './inside.ts'
import { InvitePanel } from './invite.ts'
import { JobPanel } from './job.ts'
import { followKills, orderKill } from './kills.ts'
import { MembersPanel } from './members.ts'
import { letter } from './names.ts'
import { Narrator } from './narrator.ts'
import { invited, pageAddress, signalServer } from './open-keeper.ts'
import { Outcome } from './outcome.ts'
import { OwnMember } from './own-member.ts'
import { acceptPhotos, readPhoto } from './photo.ts'
import { race } from './race.ts'
import { Restart, takeRestartReason } from './restart.ts'
import { Ring } from './ring.ts'
import { Roster } from './roster.ts'
import { ensureRun, followRuns, startRun } from './run.ts'
import { Story } from './story.ts'
import { serveGuests } from './work.ts'

/**
 * If "Kill the leader" has to start a picture first, the leader is killed after this number of
 * tiles, so that visitors see the work run first.
 */
const TILES_BEFORE_A_KILL = 8
/** Errors that a visitor can only wait out. */
const BETWEEN_SESSIONS: readonly string[] = ['ConnectionLoss', 'SessionExpired', 'Closed']
/** Milliseconds after which a killed member in a frame is replaced by a new one. */
const REPLACED_AFTER = 2500
/** Milliseconds for which "Kill the leader" waits until there is one. */
const LEADER_WITHIN = 15_000
/** Milliseconds for which the first picture waits for the members in frames. */
const FRAMES_WITHIN = 30_000

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 50))
const chosenSamples = (): number => Number(byId('samples', HTMLSelectElement).value)

/**
 * Runs the page that visitors see. `?frames=` says how many members it embeds (default 2, or none
 * if the page was opened by an invitation). With `?auto=0` the job waits for its button. See also
 * open-keeper.ts.
 */
export function runPage(): void {
  const options = new URLSearchParams(location.search)
  const embedded = Number(options.get('frames') ?? (invited ? 0 : 2))
  const gossip = new GossipChannel()
  const frames = new Frames(byId('frames', HTMLElement))
  const narrator = new Narrator(byId('now', HTMLElement), byId('log', HTMLElement))
  const roster = new Roster(gossip, (change) => {
    story.roster(change, !settled)
    settled = true
    for (const { name } of change.went) job.gone(name)
    const own = ownMember.session?.browser
    if (own !== undefined && change.came.some(({ browser }) => browser !== own)) invitation.close()
    draw()
  })
  const story = new Story(narrator, new Outcome(byId('outcome', HTMLElement)), roster)
  const canvas = new Canvas(byId('picture', HTMLCanvasElement))
  const job = new JobPanel(canvas, {
    changed: draw,
    ended(end) {
      story.ended(end)
      // The members' colours would spoil the visitor's own picture.
      if (end.run.photo) tint(false)
    },
  })
  const devices = new DevicesPanel(byId('devices', HTMLElement), roster)
  const ring = new Ring(byId('ring', SVGSVGElement), byId('ring-hint', HTMLElement), roster)
  const members = new MembersPanel(byId('members', HTMLElement), roster, kill)
  const inside = new InsidePanel(byId('inside', HTMLDetailsElement), byId('inspector', HTMLElement), roster)
  const invitation = new InvitePanel()
  const tinted = byId('tinted', HTMLInputElement)
  /** The ensemble as this page's replica has reported it last; null while there is no session. */
  let view: Status | null = null
  /** Does this page know the members that were there before it? Only later ones are announced. */
  let settled = false
  /** Has this page had a session? */
  let begun = false
  /** "Kill the leader" waits for a leader. */
  let isKilling = false
  let isRacing = false
  /** The page causes no election before the visitor has killed a member. */
  let hasKilled = false
  /** Has this page started a picture? */
  let hasStarted = false
  const handover = new Handover()
  const failover = new Failover(byId('failover', HTMLElement))
  const restart = new Restart(gossip)

  const ownMember = new OwnMember('page', gossip, {
    opened(session) {
      pill('connected', 'connected')
      restart.cancel()
      const reason = takeRestartReason()
      if (reason !== null) byId('restarted', HTMLElement).textContent = reason
      inside.attach(session)
      const killHere = (replica: number): void => gossip.say({ kind: 'kill', replica })
      const follow = [roster.attach(session), followRuns(session, job), followKills(session, killHere)]
      const guests = devices.attach(session, (arrived) => {
        if (arrived) invitation.close()
        story.say(arrived ? 'A guest joined.' : 'A guest left.')
        draw()
      })
      Promise.all([...follow, guests, signalServer === null ? null : serveGuests(session.keeper)]).catch(failed)
      if (!begun) begin().catch(failed)
      begun = true
    },
    inspected(status) {
      view = status
      draw()
      const here = roster.members.map(({ replica }) => replica)
      if (hasKilled && ownMember.session !== null && handover.isDue(status, frames.replicas, here))
        handover.ask(ownMember.session, status.epoch).catch(failed)
    },
    state(change) {
      if (change.state === 'connected' || change.state === 'suspended') pill(change.state, change.state)
      story.state(change)
    },
    notice({ code, message }) {
      if (restart.isUnderWay) return
      if (code === 'NoQuorum' || code === 'FounderNeeded') {
        story.say(waitingFor())
        // A session expires without a quorum, and then this page opens again.
        if (ownMember.session === null) restart.schedule()
      } else if (code === 'EnsembleMismatch' || code === 'StorageFailed') story.say(message)
    },
    lost(retryIn) {
      view = null
      pill('lost', 'joining again')
      story.rejoining(retryIn)
      draw()
    },
    failed(error) {
      if (restart.isUnderWay) return
      restart.cancel()
      showFailure(error)
    },
  })

  /** Adds the frames, and starts the first picture when they can paint it too. */
  async function begin(): Promise<void> {
    for (let i = 0; i < embedded; i++) frames.add()
    if (options.get('auto') === '0') return
    const haveJoined = (): boolean => frames.replicas.filter((replica) => roster.has(replica)).length >= embedded
    const until = performance.now() + FRAMES_WITHIN
    while (ownMember.session === null || (!haveJoined() && performance.now() < until)) await pause()
    if (hasStarted) return
    tint(true)
    await ensureRun(ownMember.session, { samples: chosenSamples(), photo: null })
  }

  function waitingFor(): string {
    if (invited && !begun) return 'Waiting for the device that invited you: is its page still open?'
    return 'Waiting for the members that are away. If they stay away, the demo starts again.'
  }

  function draw(): void {
    const { session } = ownMember
    const seen = session === null ? roster.latest : view
    if (seen !== null) story.seen(seen)
    ring.draw(seen, session?.replica ?? null)
    members.draw(session, job.tiles)
    failover.draw(roster.members)
    leaderButton.disabled = roster.members.length < 2 || isKilling
    byId('dare', HTMLElement).style.visibility = roster.members.length < 2 ? 'hidden' : ''
    devices.draw(job.finished)
    raceButton.disabled = session === null || isRacing || (roster.members.length < 2 && devices.count < 2)
    for (const button of [runButton, inviteButton, guestButton]) button.disabled = session === null
  }

  function pill(kind: string, words: string): void {
    const element = byId('state', HTMLElement)
    element.dataset['kind'] = kind
    element.textContent = words
  }

  function kill(replica: number): void {
    const { session } = ownMember
    const member = roster.members.find((one) => one.replica === replica)
    if (session === null || member === undefined || member.browser === session.browser)
      return gossip.say({ kind: 'kill', replica })
    wasKilled(replica)
    // The killed leader may take the answer with it.
    orderKill(session, replica).catch((error) => {
      if (!(error instanceof KeeperError && error.code === 'ConnectionLoss')) failed(error)
    })
  }

  async function killLeader(): Promise<void> {
    if (job.run === null || job.complete) {
      await job.reach(await start(), TILES_BEFORE_A_KILL)
    }
    isKilling = true
    draw()
    try {
      kill(await nextLeader())
    } finally {
      isKilling = false
      draw()
    }
  }

  /** The member that leads. During an election or a handover this waits for the next one. */
  async function nextLeader(): Promise<number> {
    for (const until = performance.now() + LEADER_WITHIN; performance.now() < until; ) {
      const leader = (view ?? roster.latest)?.leader
      if (leader != null && roster.has(leader)) return leader
      await pause()
    }
    throw new Error('No member leads just now, so there is none to kill.')
  }

  function wasKilled(replica: number): void {
    hasKilled = true
    const name = roster.nameOf(replica)
    story.killed(replica, name === null ? 0 : job.inHand(name), job.complete)
    if (name !== null) job.gone(name)
    failover.killed(replica, roster.members)
    roster.drop(replica)
    draw()
  }

  /** Returns the id of the new picture's run. */
  async function start(photo: Blob | null = null, requires: Labels = {}, samples = chosenSamples()): Promise<string> {
    const { session } = ownMember
    if (session === null) throw new Error('Wait until this page has joined the others.')
    hasStarted = true
    tint(true)
    return startRun(session, { samples, photo }, requires)
  }

  async function measure(): Promise<void> {
    const { session } = ownMember
    if (session === null) return
    const samples = chosenSamples()
    const timed = async (requires: Labels) => job.timeOf(await start(null, requires, samples))
    isRacing = true
    draw()
    try {
      await race(byId('race', HTMLElement), session, devices.count, roster.members.length, timed)
    } finally {
      isRacing = false
      draw()
    }
  }

  function tint(on: boolean): void {
    tinted.checked = on
    canvas.tinted = on
  }

  function failed(error: unknown): void {
    const isBetween = error instanceof KeeperError && BETWEEN_SESSIONS.includes(error.code)
    story.say(isBetween ? 'The tabs are choosing a leader just now: try again in a moment.' : saying(error))
  }

  gossip.listen((message) => {
    job.heard(message)
    if (message.kind === 'status') draw()
    if (message.kind === 'killed') wasKilled(message.replica)
    if (message.kind !== 'kill') return
    const own = ownMember.session?.replica === message.replica
    if (!own && !frames.has(message.replica)) return
    // Announced by gossip, because a page that kills its own replica does not learn of it from the
    // ensemble.
    gossip.say({ kind: 'killed', replica: message.replica })
    if (own) return ownMember.kill()
    frames.kill(message.replica)
    // Replaces the killed member, so that the next leader can be killed too: of two tabs, one alone
    // would be no majority.
    setTimeout(() => frames.add(), REPLACED_AFTER)
  })

  const press = (id: string, act: () => Promise<void> | void): HTMLButtonElement => {
    const button = byId(id, HTMLButtonElement)
    onPress(button, act, failed)
    return button
  }
  const runButton = press('run', async () => void (await start()))
  const leaderButton = press('kill-leader', killLeader)
  const raceButton = press('measure', measure)
  const invite = (role: 'member' | 'guest') => () =>
    ownMember.session === null ? undefined : invitation.open(ownMember.session, role)
  const inviteButton = press('invite', invite('member'))
  const guestButton = press('invite-guest', invite('guest'))
  press('add', () => frames.add())
  press('save', () => h('a', { href: canvas.png(), download: 'tabkeeper.png' }).click())
  press('tab', () => {
    if (open(pageAddress({ frames: '0', auto: '0' }), '_blank') === null)
      throw new Error('The browser blocked the new tab: allow it, or open this address in another one.')
  })
  tinted.addEventListener('change', () => tint(tinted.checked))
  acceptPhotos(byId('photo', HTMLInputElement), (file) => {
    readPhoto(file).then(start).catch(failed)
  })
  byId('samples', HTMLSelectElement).value = options.get('samples') ?? '2'

  globalThis.tabkeeperDemo = {
    image: () => canvas.image,
    png: () => canvas.png(),
    state: () => ({
      name: ownMember.session === null ? null : letter(ownMember.session.name),
      leader: view?.leader == null ? null : roster.letterOf(view.leader),
      voters: view?.voters.length ?? 0,
      members: roster.members.length,
      run: job.run?.id ?? null,
      complete: job.complete,
      makers: job.makers,
    }),
    start: async () => void (await start()),
  }

  pill('forming', 'starting')
  draw()
  // This page opens before its frames, and so has the vote. A frame may fail to pass the vote to
  // another browser when the page closes.
  void ownMember.run()
}
