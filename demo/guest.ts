import { KeeperError } from '../src/index.ts'
import { Calculator, DEVICE_THREADS } from './calculator.ts'
import { byId, plural, saying } from './dom.ts'
import { showUpdate } from './failure.ts'
import { GUEST } from './names.ts'
import { signaling } from './open-keeper.ts'
import { volunteer } from './work.ts'

const ENDINGS = { closed: 'You have stopped.', revoked: 'The link was revoked.', expired: 'The link has expired.' }

/** Runs the page behind a guest's link. It only computes tiles, and stores nothing. */
export async function runGuest(): Promise<void> {
  byId('page', HTMLElement).hidden = true
  byId('guest', HTMLElement).hidden = false
  const status = byId('guest-status', HTMLElement)
  const notice = byId('guest-notice', HTMLElement)
  const stop = byId('guest-stop', HTMLButtonElement)
  const calculator = new Calculator(DEVICE_THREADS)
  const painter = calculator.painter(GUEST, {}, () => notice.replaceChildren())
  try {
    const onNotice = ({ message }: { readonly message: string }): void => notice.replaceChildren(message)
    const guest = await volunteer(location.href, painter, { ...signaling, onNotice })
    const painted = (): string => `You have painted ${plural(guest.done, 'tile')}.`
    const timer = setInterval(() => {
      status.textContent = `${guest.connected ? 'Connected.' : 'Looking for the page that invited you…'} ${painted()}`
    }, 250)
    stop.hidden = false
    stop.addEventListener('click', () => void guest.close())
    const ending = await guest.ended.finally(() => clearInterval(timer))
    status.textContent = `${ENDINGS[ending]} ${painted()}`
  } catch (error) {
    if (error instanceof KeeperError && error.code === 'UpdateNeeded') return showUpdate(error)
    status.textContent = 'This link does not work.'
    notice.textContent = saying(error)
  } finally {
    stop.hidden = true
    calculator.terminate()
  }
}
