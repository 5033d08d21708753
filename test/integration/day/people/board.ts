// Turns the day's application into a shared board. `board` runs in each page, so it can use no
// import.
import type { Keeper, KeeperOpenOptions } from '../../../../src/index.ts'

/** A page's replica, and the one from which it receives the writes. */
export interface Place {
  readonly replica: number
  readonly parent: number | null
}

/**
 * Returns what the application takes for the class `Keeper`. Its `open` opens the group of the
 * link in the address, or else the remembered one, and joins the list of people.
 */
export function board(tabkeeper: Window['tabkeeper']) {
  const person = new URLSearchParams(location.search).get('page') ?? ''
  let keeper: Keeper | undefined
  return {
    async open({ ensemble: _, secret: __, ...options }: KeeperOpenOptions): Promise<Keeper> {
      keeper ??= await tabkeeper.Keeper.openGroup({
        ...options,
        name: 'board',
        device: person,
        onInvitation: () => true,
      })
      await keeper.membership('people').join(person)
      return keeper
    },
    link: async (): Promise<string | undefined> => keeper?.invitation({ page: location.origin }),
    role: async (): Promise<string | undefined> => (await keeper?.inspect())?.role,
    async place(): Promise<Place | undefined> {
      const state = await keeper?.inspect()
      return state && { replica: state.replica, parent: state.parent }
    },
    async people(): Promise<string[]> {
      const members = (await keeper?.membership('people').members()) ?? []
      return members.map(({ data }) => tabkeeper.textOf(data) ?? '').sort()
    },
  }
}
