// What a user does before and while signing out.
import type { Puppet } from './puppets.ts'

/** What identifies a user's data. */
export interface User {
  readonly name: string
  readonly id: string
}

/** Opens the application, as the group's member. */
export const visit = ({ page }: Puppet, signaling?: string): Promise<User> =>
  page.evaluate(async (url) => {
    window.told = []
    window.keeper = await window.tabkeeper.Keeper.openGroup({
      name: 'notes',
      onInvitation: () => true,
      onNotice: ({ code }) => window.told.push(code),
      ...(url === undefined ? {} : { signaling: [url] }),
    })
    return { name: window.keeper.ensemble, id: (await window.keeper.inspect()).ensembleId as string }
  }, signaling)

export const save = ({ page }: Puppet, id = 'note'): Promise<void> =>
  page.evaluate(async (key) => {
    await window.keeper.queue('notes').add('save', new Blob([`the ${key}`]), { id: key })
  }, id)

/**
 * Signs out, and resolves with the warnings. A *step* is a call that changes the browser's storage.
 * Before the step with the number `stopAt`, or the first that it matches, a dialog stops the page.
 */
export const signOut = ({ page }: Puppet, stopAt: number | string = -1): Promise<string[]> =>
  page.evaluate(async (at) => {
    let count = 0
    let isOver = false
    const watch = (prototype: object, method: string): void => {
      const original = Reflect.get(prototype, method)
      Reflect.set(prototype, method, function (this: unknown, ...args: unknown[]) {
        const step = `${method} ${args[0]}`
        if (!isOver && (typeof at === 'number' ? count++ === at : new RegExp(at).test(step))) {
          isOver = true
          alert(step)
        }
        return original.apply(this, args)
      })
    }
    for (const method of ['open', 'deleteDatabase']) watch(IDBFactory.prototype, method)
    for (const method of ['setItem', 'removeItem']) watch(Storage.prototype, method)
    watch(FileSystemDirectoryHandle.prototype, 'removeEntry')
    const warnings: string[] = []
    console.warn = (text) => warnings.push(text)
    await window.tabkeeper.Keeper.forget({ ensemble: window.keeper.ensemble, force: true })
    isOver = true
    return warnings
  }, stopAt)
