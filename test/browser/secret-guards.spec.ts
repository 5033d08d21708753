// What a secret keeps from the next user of a browser, and from the other clients of a member.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, open } from './in-page.ts'

let folder: string
let server: SignalServer
let signaling: string[]
test.beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'tabkeeper-guards-'))
  server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder, firstStart: true })
  signaling = [`ws://127.0.0.1:${server.address.port}/`]
})
test.afterEach(async () => {
  await server.close()
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
})

test('data that began without a secret opens only with the first one, and without any', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  /** Opens the notes, and resolves with the note before `next`, or with the error. */
  const visit = (user: number | null, next?: string): Promise<unknown> =>
    page.evaluate(
      async ({ signaling, user, next }) => {
        const options = user === null ? {} : { signaling, secret: new Uint8Array(32).fill(user) }
        try {
          const keeper = await window.tabkeeper.Keeper.open({
            ensemble: 'notes',
            ...options,
            onNotice: () => undefined,
          })
          const before = await keeper.cell('note').get()
          if (next !== undefined) await keeper.cell('note').set(next)
          await keeper.close()
          return before?.value ?? null
        } catch (error) {
          return `${Object(error).code}: ${Object(error).message}`
        }
      },
      { signaling, user, next },
    )
  expect(await visit(null, 'from the first version')).toBeNull()
  expect(await visit(1, "Ann's diary")).toBe('from the first version')
  expect(await visit(2)).toMatch(/^WrongSecret: .*neither `secret` nor `signaling`/)
  expect(await visit(null)).toBe("Ann's diary")
  expect(await visit(1)).toBe("Ann's diary")

  // An invitation moves the vote to the signaling server, which a page without a secret cannot use.
  await open(page, 'notes', { signaling, secret: new Uint8Array(32).fill(1) })
  await page.evaluate(() => window.keeper.invitation().then(() => window.keeper.close()))
  await open(page, 'notes', { offline: true })
  expect(await page.evaluate(async () => (await window.keeper.cell('note').get())?.value)).toBe("Ann's diary")
  await page.close()
})

/**
 * Makes the page answer other clients as a member does, with the keys in its client's link and a
 * key pair of its own. It records the clients that look for a member, and those that connect.
 * Resolves with a link that names its key pair as the members'.
 */
const poseAsMember = (page: Page, link: string): Promise<string> =>
  page.evaluate(async (text) => {
    const load = (path: string) => import(/* @vite-ignore */ `/src/${path}.ts`)
    const { readInvitation, writeInvitation } = await load('keeper/joining/invitation-text')
    const { guestMedia } = await load('keeper/joining/network-chunk')
    const { routeOf } = await load('member/signaling-setup')
    const { ThinClientAcceptor } = await load('mesh/thin-client-acceptor')
    const { openRtcConnection } = await load('mesh/rtc-connection')
    const { memberPublicKey } = await load('signaling/member-key')
    const { signedByMember } = await load('signaling/signed-signaling')
    const invitation = readInvitation(text)
    const { ensemble, id, secret, signaling } = invitation
    const media = await guestMedia({ signaling }, await routeOf(ensemble), () => undefined)
    const topic = await media.topicOf(ensemble, secret)
    const seed = new Uint8Array(48).fill(9)
    const record = { seekers: 0, connected: 0 }
    window.kept = record
    const parts = {
      ...topic,
      signaling: signedByMember(topic.signaling, seed),
      ensemble: id,
      self: 12_345,
      incarnation: 1,
      iceServers: () => [],
      openConnection: openRtcConnection,
      now: () => performance.now(),
      onSeek: () => record.seekers++,
    }
    const acceptor = new ThinClientAcceptor(parts, () => record.connected++)
    await acceptor.join()
    acceptor.roleChanged('leads')
    return writeInvitation({ ...invitation, memberKey: memberPublicKey(seed) })
  }, link)

test("neither of two clients of one member gets the other's requests", async ({ browsers }) => {
  const options = { signaling, secret: new Uint8Array(32).fill(1) }
  const [member, ann, bob] = (await browsers(3)) as [Page, Page, Page]
  await open(member, 'class', { ...options, create: 'always' })
  const link = await member.evaluate(() => window.keeper.invitation({ role: 'client' }))
  const recordOf = (page: Page) => page.evaluate(() => window.kept as { seekers: number; connected: number })
  await poseAsMember(ann, link)
  const ofBob = await poseAsMember(bob, link)

  // A client chooses randomly among those that answer, so it would soon choose one of the others.
  const written: string[] = []
  for (let round = 0; round < 6; round++) {
    const name = `request-${round}`
    written.push(name)
    await (round % 2 === 0 ? ann : bob).evaluate(
      async ({ link, name }) => {
        const keeper = await window.tabkeeper.Keeper.join(link)
        await keeper.create(`/${name}`)
        await keeper.close()
      },
      { link, name },
    )
  }
  await expect.poll(() => childrenOf(member, '/')).toEqual(expect.arrayContaining(written))
  for (const page of [ann, bob]) {
    const { seekers, connected } = await recordOf(page)
    expect(seekers).toBeGreaterThan(0)
    expect(connected).toBe(0)
  }

  // Only the key in the link protects Ann: with one that names Bob's key, she connects to him.
  await ann.evaluate((text) => {
    window.tabkeeper.Keeper.join(text, { onNotice: () => undefined }).catch(() => undefined)
  }, ofBob)
  await expect.poll(async () => (await recordOf(bob)).connected).toBeGreaterThan(0)
  for (const page of [member, ann, bob]) await page.close()
})
