/**
 * Aborts in a replica's worker when the user leaves its page. From then on the worker must request
 * no Web Lock, and wait for none. Chromium freezes the worker of a page in the back/forward cache
 * in the middle of a task, and crashes the tab if a lock's callback runs in that state.
 */
export const lockRequests: AbortController = new AbortController()
