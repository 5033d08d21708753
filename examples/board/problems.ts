// The library's messages are written for developers, so the page has its own for each code.
const SENTENCES: Readonly<Record<string, string>> = {
  BadArguments: 'This link is incomplete. Ask for it again, and copy all of it.',
  WrongSecret: 'The link to this board is no longer valid. Ask for a new one.',
  BadVersion: 'Somebody else has changed it meanwhile.',
  NoNode: 'It no longer exists.',
  QuotaExceeded: 'The board is full. Delete some cards.',
  StorageFailed: 'This browser cannot store the board. Free some space or allow site data, then reload.',
  WorkerFailed: 'Reload this page to continue.',
  UpdateNeeded: 'Reload this page to continue.',
  Incompatible: 'Somebody has an older version of this page, and must reload it.',
  FounderNeeded: 'Waiting for the person who invited you. Is the board still open there?',
  Removed: 'This board was removed from this browser.',
  ConnectionLoss: 'The connection was interrupted.',
  SessionExpired: 'The connection was interrupted.',
}

/** Returns the sentence for an error or a notice, or `otherwise` if the user can do nothing about it. */
export const explain = (problem: unknown, otherwise = 'Please try again.'): string =>
  SENTENCES[Object(problem).code] ?? otherwise
