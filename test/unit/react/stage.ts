import './document.ts'
import { act, Component, type ComponentType, createElement, type ReactNode, StrictMode } from 'react'
import { createRoot, type Root } from 'react-dom/client'
import type { Keeper } from '../../../src/index.ts'
import { KeeperProvider } from '../../../src/react/index.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { keeperOf } from '../keeper/keeper-of.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'

type Lasting = Awaited<ReturnType<QueueTabs['openLasting']>>

/** A React root with one page in it. */
export interface Rendered {
  readonly root: Root
  /** What an error boundary above the provider caught. */
  readonly caught: unknown
  unmount(): Promise<void>
}

export interface Shown<P, R> extends Rendered {
  /** What the hook gave in the last render. */
  readonly now: R
  /** How many different results it gave. */
  readonly changes: number
  /** How often its component was rendered. StrictMode renders twice each time. */
  readonly renders: number
  rerender(props: P): Promise<void>
}

class Boundary extends Component<{ readonly children?: ReactNode }> {
  override state = { failed: false }
  static getDerivedStateFromError = (): { readonly failed: boolean } => ({ failed: true })
  override render(): ReactNode {
    return this.state.failed ? null : this.props.children
  }
}

/** Pages with React and one clock, which moves only by `pass`. */
export class Stage {
  readonly tabs = new QueueTabs()

  /** One page's keeper. Its `tab` can lose its session or its connection. */
  async keeper(): Promise<Keeper & { readonly tab: Lasting }> {
    const tab = await this.tabs.openLasting()
    // The keeper's own `queue` loads its code late, by a clock that does not wait for `pass`.
    return Object.assign(keeperOf(tab), { tab, queue: (name: string) => new TaskQueue(tab, name) }) as never
  }

  /** Lets time pass, and lets React render what has changed. */
  async pass(ms = 200): Promise<void> {
    await act(() => this.tabs.pass(ms))
  }

  async until<T>(promise: Promise<T>): Promise<T> {
    let result: T | undefined
    await act(async () => {
      result = await this.tabs.until(promise)
    })
    return result as T
  }

  /** Renders the component under StrictMode and a provider of that keeper. */
  async render<P extends object>(
    keeper: Keeper,
    component: ComponentType<P>,
    { throwOnError = false, ...props }: P & { readonly throwOnError?: boolean } = {} as P,
  ): Promise<Rendered & { readonly rerender: (props: P) => Promise<void> }> {
    let caught: unknown
    const onCaughtError = (error: unknown): void => {
      caught = error
    }
    const root = createRoot(document.createElement('div'), { onCaughtError })
    const rerender = async (now: P): Promise<void> => {
      const page = createElement(KeeperProvider, { keeper, throwOnError }, createElement(component, now))
      await act(async () => root.render(createElement(StrictMode, null, createElement(Boundary, null, page))))
      await this.pass()
    }
    await rerender(props as unknown as P)
    return {
      root,
      get caught() {
        return caught
      },
      rerender,
      unmount: async () => {
        await act(async () => root.unmount())
        await this.pass()
      },
    }
  }

  /** Renders a component that only calls the hook. */
  async show<R, P = undefined>(
    keeper: Keeper,
    hook: (props: P) => R,
    props?: NoInfer<P>,
    throwOnError = false,
  ): Promise<Shown<P, R>> {
    const seen: R[] = []
    let renders = 0
    const Shower = (given: { readonly props: P }): null => {
      renders++
      const result = hook(given.props)
      if (seen.length === 0 || !Object.is(seen.at(-1), result)) seen.push(result)
      return null
    }
    const rendered = await this.render(keeper, Shower, { props: props as P, throwOnError })
    return {
      root: rendered.root,
      get caught() {
        return rendered.caught
      },
      get now() {
        return seen.at(-1) as R
      },
      get changes() {
        return seen.length
      },
      get renders() {
        return renders
      },
      rerender: (next) => rendered.rerender({ props: next }),
      unmount: rendered.unmount,
    }
  }

  async close(): Promise<void> {
    await act(() => this.tabs.close())
  }
}
