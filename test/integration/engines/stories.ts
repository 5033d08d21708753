import { deepEqual, equal } from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Keeper } from '../../../src/index.ts'
import { SignalServer } from '../../../src/node/index.ts'
import { ENGINES, type Engine } from './engines.ts'
import { LONGER_THAN_A_SESSION_MS, type Page, type Play, type Story } from './play.ts'
import { VERSION_STORIES } from './versions.ts'
import { WORKER_STORIES } from './workers.ts'

const read = (page: Page, path: string): Promise<string> =>
  page.do(async (keeper, at) => {
    await keeper.sync(at)
    return new TextDecoder().decode((await keeper.getData(at)).data ?? undefined)
  }, path)

const write = (page: Page, path: string, text: string): Promise<void> =>
  page.do(
    async (keeper, at, data) => {
      await keeper.create(at, data, { ifMissing: true })
      await keeper.setData(at, data)
    },
    path,
    text,
  )

/** Three tabs that all have a vote, the one that leads the ensemble first. */
async function ledBy(play: Play): Promise<[Page, Page, Page]> {
  const pages = await play.pages(3)
  const roles = await Promise.all(
    pages.map((page) =>
      page.do(async (keeper) => {
        for (;;) {
          const { role, voters, joint } = await keeper.inspect()
          if (voters.length === 3 && !joint) return role
          await new Promise((resolve) => setTimeout(resolve, 100))
        }
      }),
    ),
  )
  const leader = roles.indexOf('leading')
  if (leader < 0) throw new Error(`No tab leads: ${roles}.`)
  return [...pages.splice(leader, 1), ...pages] as [Page, Page, Page]
}

/**
 * Makes the page's new journal look as if it had been in use, and reloads the page. A replica
 * would wait for a minute otherwise.
 */
async function skipWaitForJournal(page: Page): Promise<void> {
  await page.do(async (keeper) => {
    const { ensembleId, replica } = await keeper.inspect()
    const root = await navigator.storage.getDirectory()
    for (;;) {
      try {
        const handle = await root.getFileHandle(`tabkeeper-${ensembleId}-${replica}`)
        if ((await handle.getFile()).size === 1) {
          const file = await handle.createWritable()
          await file.write(new Uint8Array(2))
          return await file.close()
        }
      } catch {
        // The worker has not made the file yet, or has it open.
      }
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
  })
  await page.reload()
}

/** What the README promises, each in the words of the table in docs/testing.md. */
export const STORIES: Readonly<Record<string, Story>> = {
  async 'Tabs share data'(play) {
    const [one, two] = await play.pages(2)
    const seen = two.do(
      (keeper) =>
        new Promise<string>((resolve, reject) => {
          const look = async (): Promise<void> => {
            if ((await keeper.exists('/shared', { watch: () => void look().catch(reject) })) === null) return
            resolve(new TextDecoder().decode((await keeper.getData('/shared')).data ?? undefined))
          }
          look().catch(reject)
        }),
    )
    await one.do((keeper) => keeper.create('/shared', 'by the other tab').then(() => null))
    equal(await seen, 'by the other tab')
  },

  async 'One tab at a time has a lock, and it ends with its tab'(play) {
    const [one, two] = await play.pages(2)
    await one.do((keeper) => keeper.locks.acquire('door').then(() => null))
    const tried = () => two.do((keeper) => keeper.locks.request('door', { ifAvailable: true }, (hold) => hold !== null))
    equal(await tried(), false)
    const got = two.do((keeper) => keeper.locks.request('door', { timeout: 20_000 }, () => 'got it'))
    await one.close()
    equal(await got, 'got it')
  },

  async 'A tab keeps its lock while its main thread is blocked, even if the other tabs crash'(play) {
    if (play.browser.version.startsWith('WebKit')) return 'no, its workers need that thread'
    // This is twice the default, so that a slow machine's adoption aborts no hold.
    const sessionTimeout = 20_000
    play.setSessionTimeout(sessionTimeout)
    const [holder, ...others] = await ledBy(play)
    for (const page of others) await skipWaitForJournal(page)
    const crashes = []
    for (const page of others) crashes.push(await page.prepareCrash())
    await holder.do(async (keeper) => {
      await keeper.queue('files').add('unused', new Blob(['a stored file']))
      Object.assign(window, { hold: await keeper.locks.acquire('door') })
    })
    const isLost = holder.do(async (keeper, ms) => {
      const hold: Awaited<ReturnType<typeof keeper.locks.acquire>> = Reflect.get(window, 'hold')
      for (const end = performance.now() + ms; performance.now() < end;);
      await keeper.multi([hold.guard(), { op: 'create', path: '/after' }])
      return hold.signal.aborted
    }, sessionTimeout)
    await Promise.all([isLost, ...crashes.map((crash) => crash())])
    equal(await isLost, false)
    return 'yes'
  },

  async 'One tab is elected, and another one when it closes'(play) {
    const [one, two] = await play.pages(2)
    const lead = (page: Page): Promise<string> =>
      page.do(
        (keeper) =>
          new Promise<string>((resolve, reject) => {
            const term = () => {
              resolve('leads')
              return new Promise<void>(() => undefined)
            }
            keeper.election('chair').lead(term).catch(reject)
          }),
      )
    equal(await lead(one), 'leads')
    const next = lead(two)
    await one.close()
    equal(await next, 'leads')
  },

  async 'Tabs count together'(play) {
    const pages = await play.pages(2)
    const add = (keeper: Parameters<Parameters<Page['do']>[0]>[0]) =>
      Promise.all(Array.from({ length: 5 }, () => keeper.counter('visits').add(1))).then(() => null)
    await Promise.all(pages.map((page) => page.do(add)))
    equal(await pages[0].do((keeper) => keeper.counter('visits').get()), 10)
  },

  async 'Tabs exchange messages over a channel'(play) {
    const [one, two] = await play.pages(2)
    const heard = two.do(
      (keeper) =>
        new Promise((resolve) => {
          const room = keeper.channel<{ bytes: Uint8Array }, string>('room')
          room.onmessage = ({ data }) => resolve([room.others[0]?.data, [...data.bytes]])
        }),
    )
    await one.do((keeper) => {
      const room = keeper.channel<{ bytes: Uint8Array }, string>('room')
      room.share('typing')
      room.addEventListener('join', () => room.postMessage({ bytes: Uint8Array.of(1, 2) }))
    })
    deepEqual(await heard, ['typing', [1, 2]])
  },

  async 'A tab calls a function of another'(play) {
    const [one, two] = await play.pages(2)
    await two.do(async (keeper) => {
      await keeper.services.offer('shop', {
        take(count: number) {
          if (count > 3) throw Object.assign(new Error('too many'), { code: 'SoldOut' })
          return new Uint8Array(count * 1_000_000)
        },
      })
    })
    const answers = await one.do(async (keeper) => {
      const shop = await keeper.services.get<{ take(count: number): Uint8Array }>('shop', { timeout: 20_000 })
      const calls = [1, 2, 4].map((count) => shop.take(count))
      return Promise.all(calls.map((call) => call.then(({ length }) => length).catch(({ code }) => code)))
    })
    deepEqual(answers, [1_000_000, 2_000_000, 'SoldOut'])
  },

  async 'A tab joins by an invitation that a mail program has encoded'(play) {
    const [one, two] = await play.pages(2)
    await write(one, '/invited', 'welcome')
    const link = await one.do((keeper) => keeper.invitation({ page: location.href }))
    const mail = `Come in: <https://filter.example/?url=${encodeURIComponent(link)}&scan=1>.`
    const seen = await two.do(async (keeper, text) => {
      const joined = await (keeper.constructor as typeof Keeper).join(text)
      await joined.sync('/')
      const { data } = await joined.getData('/invited')
      await joined.close()
      return new TextDecoder().decode(data ?? undefined)
    }, mail)
    equal(seen, 'welcome')
  },

  async 'A tab runs the task of another, also in a Web Worker'(play) {
    const [one, two] = await play.pages(2)
    await two.do(async (keeper) => {
      await keeper.queue('sums').worker({ double: (n: number) => n * 2 })
      await keeper.queue('jobs').worker(() => new Worker('./jobs.js', { type: 'module' }))
    })
    const results = one.do(async (keeper) => {
      const tasks = [await keeper.queue('sums').add('double', 21), await keeper.queue('jobs').add('square', 7)]
      return Promise.all(tasks.map((task) => task.result({ timeout: 20_000 })))
    })
    deepEqual(await results, [42, 49])
  },

  async 'A task takes a file, and returns one'(play) {
    const [one, two] = await play.pages(2)
    await two.do(async (keeper) => {
      await keeper.queue('files').worker({
        count: async (file: Blob) => new Blob([`${(await file.arrayBuffer()).byteLength} bytes, ${file.type}`]),
      })
    })
    const told = one.do(async (keeper) => {
      const file = new Blob([new Uint8Array(3_000_000)], { type: 'image/png' })
      const task = await keeper.queue('files').add('count', file)
      return await ((await task.result({ timeout: 30_000 })) as Blob).text()
    })
    equal(await told, '3000000 bytes, image/png')
    return (await one.do(() => 'storage' in navigator)) ? 'yes' : 'yes, in IndexedDB'
  },

  async 'A job of files and typed arrays survives a closed tab'(play) {
    const [one, two] = await play.pages(2)
    await two.do(async (keeper) => {
      const queue = keeper.queue('job')
      const files = Array.from({ length: 60 }, (_, n) => new File([String(n)], `${n}.txt`))
      await (await queue.map('scale', files, { id: 'files', shared: new Blob(['3']) })).added
      await new Promise<void>((runs) => void queue.worker({ scale: () => new Promise(() => runs()) }))
    })
    await two.close()
    const results = await one.do(async (keeper) => {
      const queue = keeper.queue('job')
      await queue.worker({
        scale: async (file: File, { shared }) => [
          file.name,
          Float32Array.of(Number(await file.text()) * Number(await (shared as Blob).text())),
        ],
      })
      const all = (await (await queue.job('files'))?.result({ timeout: 40_000 })) as [string, Float32Array][]
      return all.map(([name, vector]) => `${name} ${vector.constructor.name} ${vector}`)
    })
    deepEqual(
      results,
      Array.from({ length: 60 }, (_, n) => `${n}.txt Float32Array ${3 * n}`),
    )
  },

  async 'The tab that leads is closed, and the others continue'(play) {
    const [leader, one, two] = await ledBy(play)
    await write(leader, '/last', 'words')
    await leader.close()
    equal(await read(one, '/last'), 'words')
    await write(one, '/next', 'leader')
    equal(await read(two, '/next'), 'leader')
  },

  async 'All tabs and the browser are closed and opened again'(play) {
    const [one] = await play.pages(2)
    await write(one, '/kept', 'on the disk')
    await play.restart()
    const [again] = await play.pages(2)
    equal(await read(again, '/kept'), 'on the disk')
    await write(again, '/kept', 'still writable')
  },

  async 'The only tab crashes right after a write, which is in its journal'(play) {
    const [page] = await play.pages(1)
    if (await page.do(() => /AppleWebKit\/(?!537)/.test(navigator.userAgent))) return 'no journal'
    await skipWaitForJournal(page)
    await write(page, '/kept', '')
    const last = await page.crashAfter(async (keeper) => {
      // The journal moves twice meanwhile, so the last records overwrite older ones.
      for (let n = 0, end = performance.now() + 2500; ; n++) {
        const { version } = await keeper.setData('/kept', 'x'.repeat(n % 97))
        if (performance.now() > end) return version
      }
    })
    const [again] = await play.pages(1)
    equal(await again.do(async (keeper) => (await keeper.getData('/kept')).stat.version), last)
    return 'yes'
  },

  async 'A tab is reloaded'(play) {
    const [one, two] = await play.pages(2)
    await one.do((keeper) => keeper.locks.acquire('mine').then(() => null))
    await write(one, '/before', 'reload')
    await one.reload()
    equal(await read(one, '/before'), 'reload')
    await write(one, '/after', 'reload')
    equal(await read(two, '/after'), 'reload')
    equal(await two.do((keeper) => keeper.locks.request('mine', { timeout: 20_000 }, () => 'free')), 'free')
  },

  async 'The user leaves the page and goes back'(play) {
    const [one, two] = await play.pages(2)
    await one.do(() => void Object.assign(window, { isKept: true }))
    await one.leave()
    await write(two, '/meanwhile', 'written')
    await one.back()
    equal(await read(one, '/meanwhile'), 'written')
    await write(one, '/again', 'there')
    equal(await read(two, '/again'), 'there')
    return (await one.do(() => 'isKept' in window)) ? 'kept' : 'reloaded'
  },

  async 'The user goes to another page in all tabs together'(play) {
    const pages = await play.pages(2)
    await write(pages[0], '/kept', 'on the disk')
    await Promise.all(pages.map((page) => page.leave()))
    const [next] = await play.pages(1)
    equal(await read(next, '/kept'), 'on the disk')
    await write(next, '/kept', 'still writable')
  },

  async 'A tab that has slept reconnects'(play) {
    const [leader, one, two] = await ledBy(play)
    const asleep = leader.sleep(LONGER_THAN_A_SESSION_MS)
    await write(one, '/meanwhile', 'written')
    equal(await read(two, '/meanwhile'), 'written')
    await asleep
    // This call finds the session over. It waits for the next one.
    await leader.do((keeper) => keeper.sync('/'))
    equal(await read(leader, '/meanwhile'), 'written')
    await write(leader, '/awake', 'again')
    equal(await read(one, '/awake'), 'again')
  },

  async 'While a tab sleeps, another one reads its data and signs out'(play) {
    const [asleep, awake] = await play.pages(2)
    const options = { ensemble: 'signed-out', voters: 1, offline: true } as const
    const id = await asleep.do(
      async (_, library, terms) => {
        const own: Keeper = await (await import(library)).Keeper.open(terms)
        await own.queue('notes').add('save', new Blob(['a file']))
        await own.cell('note').set('private')
        // A write records that the earlier ones are committed.
        await own.create('/later')
        return (await own.inspect()).ensembleId as string
      },
      'tabkeeper',
      options,
    )
    const signOut = () =>
      awake.do(
        async (_, library, terms) => {
          const { Keeper } = await import(library)
          const read = async () => (await (await Keeper.open(terms)).cell('note').get())?.value ?? 'nothing'
          const before = await read()
          await Keeper.forget({ ensemble: terms.ensemble, force: true })
          return [before, await read()].join()
        },
        'tabkeeper',
        options,
      )
    equal(await asleep.sleepDuring(signOut), 'private,nothing')
    await awake.do(async (_, ensemble) => {
      while ((await indexedDB.databases()).some(({ name }) => name?.includes(ensemble)))
        await new Promise((resolve) => setTimeout(resolve, 250))
    }, id)
    return 'yes'
  },

  async 'Another browser joins'(play) {
    const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
    try {
      await play.withOtherBrowser(`ws://127.0.0.1:${server.address.port}`, async (here, there) => {
        const [one] = await here.pages(2)
        await write(one, '/here', 'from here')
        const [two] = await there.pages(2)
        equal(await read(two, '/here'), 'from here')
      })
    } finally {
      await server.close()
    }
    return 'yes'
  },

  async 'A guest runs a job'(play) {
    const [page] = await play.pages(1)
    const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
    try {
      await play.withOtherBrowser(`ws://127.0.0.1:${server.address.port}`, async (_, there) => {
        const [member] = await there.pages(1)
        const link = await member.do(async (keeper) => {
          await keeper.queue('job').serveGuests({ check: () => true })
          return keeper.invitation({ role: 'worker', queue: 'job', tasks: ['twice'] })
        })
        await page.do(
          async (_, library, text) => {
            await (await import(library)).workFor(text, { twice: (file: Blob) => new Blob([file, file]) })
          },
          'tabkeeper',
          link,
        )
        const results = await member.do(async (keeper) => {
          const job = await keeper.queue('job').map(
            'twice',
            Array.from({ length: 30 }, (_, n) => new Blob([`${n}.`])),
          )
          return Promise.all((await job.result({ timeout: 30_000 })).map((file) => (file as Blob).text()))
        })
        deepEqual(
          results,
          Array.from({ length: 30 }, (_, n) => `${n}.${n}.`),
        )
      })
    } finally {
      await server.close()
    }
    return 'yes'
  },

  async "A guest and a member run the tasks of a Chromium's job"(play) {
    const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-engines-chromium-'))
    const chromium = ENGINES.find(({ name }) => name.startsWith('Chromium')) as Engine
    const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
    const [guest] = await play.pages(1)
    const story = async (here: Play, there: Play): Promise<void> => {
      const [owner] = await there.pages(1)
      const link = await owner.do(async (keeper) => {
        await keeper.queue('guest').serveGuests({ check: () => true })
        return keeper.invitation({ role: 'guest', queue: 'guest', tasks: ['twice'] })
      })
      await guest.do(
        async (_, library, text) => {
          await (await import(library)).workFor(text, { twice: (file: Blob) => new Blob([file, file]) })
        },
        'tabkeeper',
        link,
      )
      const [member] = await here.pages(1)
      await member.do(async (keeper) => {
        await keeper.queue('member').worker({ twice: (file) => new Blob([file as Blob, file as Blob]) })
      })
      for (const role of ['guest', 'member']) {
        const right = await owner.do(async (keeper, queue) => {
          const texts = [1, 10, 100, 50_000].map((n) => `${n}.`.repeat(n))
          const job = await keeper.queue(queue).map(
            'twice',
            texts.map((text) => new Blob([text])),
          )
          const results = await Promise.all(
            (await job.result({ timeout: 60_000 })).map((file) => (file as Blob).text()),
          )
          return texts.filter((text, i) => results[i] === text + text).length
        }, role)
        equal(right, 4, `the right results of the ${role}`)
      }
    }
    try {
      await play.withOtherBrowser(`ws://127.0.0.1:${server.address.port}`, story, () => chromium.start(profile))
    } finally {
      await server.close()
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
    }
    return (await guest.do(() => 'RTCPeerConnection' in window)) ? 'yes' : 'yes, relayed'
  },

  async 'Two browsers take turns, and a signaling server has the vote and the data'(play) {
    const keep = mkdtempSync(join(tmpdir(), 'tabkeeper-engines-keep-'))
    const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep, firstStart: true })
    try {
      await play.withOtherBrowser(`ws://127.0.0.1:${server.address.port}`, async (here, there) => {
        const [first] = await here.pages(1)
        await write(first, '/notes', 'one')
        await first.do(async (keeper) => {
          await keeper.invitation()
          for (;;) {
            const { replica, voters } = await keeper.inspect()
            if (voters.length === 1 && voters[0] !== replica) return
            await new Promise((resolve) => setTimeout(resolve, 100))
          }
        })
        await here.end()
        const [other] = await there.pages(1)
        equal(await read(other, '/notes'), 'one')
        await write(other, '/notes', 'two')
        await there.end()
        const [again] = await here.pages(1)
        equal(await read(again, '/notes'), 'two')
        await write(again, '/notes', 'three')
      })
    } finally {
      await server.close()
      rmSync(keep, { recursive: true, force: true })
    }
    return 'yes'
  },

  ...VERSION_STORIES,
  ...WORKER_STORIES,
}
