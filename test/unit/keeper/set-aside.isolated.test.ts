import { expect, test } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { offerCopies } from '../../../src/keeper/admin/set-aside.ts'
import type { OwnCopy } from '../../../src/keeper/api.ts'
import { SetAsideStore } from '../../../src/replica/service/set-aside-copies.ts'
import type { SetAsideCopies } from '../../../src/tab/parts.ts'
import { OPEN_ACL } from '../../../src/tree/acl.ts'
import { browser } from '../storage/browser.ts'
import { A, create, Machine } from '../tree/ensemble.ts'

/** A browser that can set aside trees, and what its worker answers to the page. */
async function pageWithCopies() {
  const { claim, databases } = browser()
  const { log, recovered, release } = await claim()
  const copies = new SetAsideStore(databases, 'shop', recovered.ensemble)
  const held: SetAsideCopies = {
    copies: () => copies.list(),
    answerFromCopy: (id, packets) => copies.answer(id, packets),
    removeCopy: (id) => copies.remove(id),
  }
  const setAside = async (...requests: Parameters<Machine['request']>[1][]): Promise<void> => {
    const machine = Machine.withSessions()
    for (const request of requests) machine.request(A, request)
    machine.applyAll()
    await log.keepCopy(machine.state.applied, machine.state.snapshot())
  }
  const offered = new Set<string>()
  const offer = async (): Promise<OwnCopy[]> => {
    const got: OwnCopy[] = []
    await offerCopies(held, offered, (copy) => got.push(copy))
    return got
  }
  return { setAside, offer, held, release }
}

test('a set-aside copy is offered once, and can be read like a client', async () => {
  const { setAside, offer, release } = await pageWithCopies()
  expect(await offer()).toEqual([])
  const before = Date.now()
  await setAside(create('/doc', 0, utf8('draft')), create('/doc/b'), create('/doc/a'))
  const [copy, ...others] = await offer()
  expect(others).toEqual([])
  expect(await offer()).toEqual([])
  if (copy === undefined) throw new Error('no copy')
  expect(copy.setAside?.at).toBeGreaterThanOrEqual(before)
  expect(copy.setAside?.at).toBeLessThanOrEqual(Date.now())
  const [doc, children, none] = await Promise.all([
    copy.getData('/doc'),
    copy.getChildren('/doc'),
    copy.exists('/other'),
  ])
  expect(new TextDecoder().decode(doc.data ?? undefined)).toBe('draft')
  expect(children.children).toEqual(['a', 'b'])
  expect(none).toBeNull()
  expect(await copy.exists('/doc')).toEqual(doc.stat)
  await expect(copy.getData('/other')).rejects.toMatchObject({ code: 'NoNode', path: '/other' })
  await expect(copy.getData('doc')).rejects.toMatchObject({ code: 'BadArguments' })
  await release()
})

test('when a copy was removed, the next one is offered, and the removed one cannot be read', async () => {
  const { setAside, offer, release } = await pageWithCopies()
  await setAside(create('/one'))
  const [first] = await offer()
  await first?.setAside?.remove()
  await new Promise((resolve) => setTimeout(resolve, 2))
  await setAside(create('/two'))
  const [second] = await offer()
  expect(await second?.exists('/two')).not.toBeNull()
  await second?.setAside?.remove()
  await expect(second?.exists('/two')).rejects.toMatchObject({ code: 'Closed' })
  await release()
})

test('a read rejects with the error of the worker, or with NoAuth if the ACL of the node forbids it', async () => {
  const { setAside, offer, held, release } = await pageWithCopies()
  await setAside({ ...create('/closed'), acl: OPEN_ACL.map((one) => ({ ...one, perms: 16 })) })
  const [copy] = await offer()
  await expect(copy?.getData('/closed')).rejects.toMatchObject({ code: 'NoAuth', path: '/closed' })
  const got: OwnCopy[] = []
  const failing = { ...held, answerFromCopy: () => Promise.reject(new Error('garbled')) }
  await offerCopies(failing, new Set(), (one) => got.push(one))
  await expect(got[0]?.exists('/closed')).rejects.toThrow('garbled')
  await release()
})
