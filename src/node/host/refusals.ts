// The methods of Keeper that need a browser, and what to do instead in Node.
import { KeeperError } from '../../base/errors.ts'

const REJOIN = 'call it in a page, and then join with a new link and an empty folder'
const REMEDIES = {
  openGroup: "pass an invitation from one of the group's pages to Keeper.join",
  forget: 'close the keeper while another device is connected, and then delete its folder',
  recover: REJOIN,
  changeSecret: REJOIN,
}

export function refuseInNode(method: keyof typeof REMEDIES): never {
  throw new KeeperError('Unsupported', `${method} is not available in Node: ${REMEDIES[method]}.`)
}
