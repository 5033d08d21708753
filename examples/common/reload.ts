// Reloads a page that cannot continue: one that is out of date, or one that gets a new link.

const BAR = `position: fixed; inset: auto 0 0; z-index: 10; display: flex; gap: 16px; align-items: center;
  justify-content: center; padding: 12px 16px; background: #1c2330; color: #fff; font: 16px/1.4 system-ui`
const BUTTON = `flex: none; padding: 10px 20px; border: 0; border-radius: 8px; background: #fff; color: #1c2330;
  font: 600 16px/1.4 system-ui; cursor: pointer`

/**
 * Shows a Reload button if this notice or error has the code `UpdateNeeded`, because another tab or
 * device has a newer version of the library. The page does not reload by itself, because that would
 * lose unsaved input, and would loop after a rollback.
 */
export function offerReload(problem: unknown): void {
  if (Object(problem).code !== 'UpdateNeeded' || document.getElementById('update') !== null) return
  const button = document.createElement('button')
  button.textContent = 'Reload'
  button.style.cssText = BUTTON
  button.addEventListener('click', () => location.reload())
  const bar = document.createElement('div')
  bar.id = 'update'
  bar.role = 'alert'
  bar.style.cssText = BAR
  bar.append('This page is out of date, and has stopped.', button)
  document.body.append(bar)
}

/**
 * Opens a link that is pasted into this tab, until the returned function is called. The browser
 * loads no link that differs only after the #, and Tabkeeper follows one only in an open group.
 */
export function reloadOnPastedLink(): () => void {
  const reload = () => location.reload()
  addEventListener('hashchange', reload)
  return () => removeEventListener('hashchange', reload)
}
