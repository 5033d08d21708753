// Lets the day's pages work under `useLock`. This file is bundled with React for each day.
import { createElement, useEffect, useRef } from 'react'
import { createRoot } from 'react-dom/client'
import type { Hold, Keeper } from '../../../src/index.ts'
import { KeeperProvider, useLock } from '../../../src/react/index.ts'

type Work = (hold: Hold) => Promise<void>

function Holder({ name, work, settle }: { name: string; work: Work; settle: (result: Promise<void>) => void }): null {
  const { hold, error } = useLock(name)
  const hasBegun = useRef(false)
  useEffect(() => {
    if (hasBegun.current || (error === null && hold?.signal.aborted !== false)) return
    hasBegun.current = true
    settle(hold === null ? Promise.reject(error) : work(hold))
  }, [hold, error, work, settle])
  return null
}

/** Mounts a component that runs `work` once when it has the lock, and unmounts it afterwards. */
export function underHook(keeper: Keeper, name: string, work: Work): Promise<void> {
  const root = createRoot(document.createElement('div'))
  return new Promise<void>((settle) => {
    root.render(createElement(KeeperProvider, { keeper }, createElement(Holder, { name, work, settle })))
  }).finally(() => root.unmount())
}
