// A Worker whose clock is set to the time of a recording. Each alarm that it sets would be due
// immediately by the real clock, so its alarms do nothing.
import { Ensemble as Base, signalWorker } from '../../../src/cloudflare/index.ts'

export class Ensemble extends Base {
  override alarm(): Promise<void> {
    return Promise.resolve()
  }
}

export default signalWorker()
