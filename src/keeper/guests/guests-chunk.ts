// The lazy chunk of a guest's page, and of a page that serves guests.
export { guestNetwork } from './guest-network.ts'
export { startGuest } from './guest-page.ts'
