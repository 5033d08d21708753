import type { KeeperError } from '../src/index.ts'
import { byId } from './dom.ts'
import { invited } from './open-keeper.ts'

const WHAT: Readonly<Partial<Record<KeeperError['code'], string>>> = {
  Unsupported: 'This browser, or this page, lacks something that an ensemble needs.',
  StorageFailed: 'This page cannot keep a log: its database does not open. A private window may be the reason.',
  EnsembleMismatch: 'Another ensemble of the same name is here already.',
  BadArguments: 'This invitation cannot be read. Ask for the whole link.',
  WrongSecret: 'This invitation is for another ensemble. Ask for a new link.',
}

/** Shows, in place of the page, why the demo cannot run, and the library's message. */
export function showFailure(error: KeeperError): void {
  if (error.code === 'UpdateNeeded') return showUpdate(error)
  byId('failure-what', HTMLElement).textContent = WHAT[error.code] ?? 'The ensemble could not start.'
  byId('failure-why', HTMLElement).textContent = error.message
  byId('failure-browser', HTMLElement).hidden = error.code !== 'Unsupported'
  byId('failure-invitation', HTMLElement).hidden = !invited
  byId('page', HTMLElement).hidden = true
  byId('failure', HTMLElement).hidden = false
}

/** Replaces the page with a Reload button. An automatic reload would loop after a rollback. */
export function showUpdate(error: KeeperError): void {
  byId('update-why', HTMLElement).textContent = error.message
  byId('reload', HTMLButtonElement).addEventListener('click', () => location.reload())
  for (const id of ['page', 'guest']) byId(id, HTMLElement).hidden = true
  byId('update', HTMLElement).hidden = false
}
