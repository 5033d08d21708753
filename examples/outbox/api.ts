// Sends one user's changes, and turns each HTTP status into the right outcome for a task. A sign-in
// page answers 200 to anything, so each request accepts only an answer that no page gives.
import { NonRetryable, RetryAfter, type TaskContext } from 'tabkeeper'
import { DetailedError, Upload } from 'tus-js-client'
import { fetchStack } from './fetch-stack.ts'

export const API = '/api/outbox'

/** A request without progress for this many milliseconds fails, and is retried. */
const PATIENCE = 30_000
const withDeadline = (signal: AbortSignal): AbortSignal => AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)])
const unconfirmed = (): Error => new Error('The answer is not from the server. You may have to sign in.')

/** Converts `Retry-After`, which has seconds or a date, to between a second and an hour. */
function delayOf(header: string | null | undefined): number {
  const ms = /^\d+$/.test(header ?? '') ? Number(header) * 1000 : Date.parse(header ?? '') - Date.now()
  return Math.min(Math.max(ms || 0, 1000), 3_600_000)
}

export class Api {
  readonly #user: string
  readonly #pause: (ms: number) => Promise<void>
  #token: string | null = null

  constructor(user: string, pause: (ms: number) => Promise<void>) {
    this.#user = user
    this.#pause = pause
  }

  /** The task's id is the same in every attempt, so the server can recognize a repeated change. */
  async send(change: object, { id, signal }: TaskContext): Promise<void> {
    const response = await fetch(`${API}/changes`, {
      method: 'POST',
      redirect: 'error',
      headers: { authorization: await this.#authorization(signal), 'idempotency-key': id },
      body: JSON.stringify(change),
      signal: withDeadline(signal),
    })
    await this.#check(response.status, response.headers.get('retry-after'), await response.text())
    if (response.status !== 204) throw unconfirmed()
  }

  /** Resolves with the upload's URL, which is also the checkpoint from which any tab resumes. */
  async upload(file: File, context: TaskContext): Promise<string> {
    const { signal, checkpoint } = context
    const authorization = await this.#authorization(signal)
    signal.throwIfAborted()
    let upload: Upload | undefined
    let timer: ReturnType<typeof setTimeout> | undefined
    return new Promise<string>((resolve, reject) => {
      const expectProgress = (): void => {
        clearTimeout(timer)
        timer = setTimeout(() => reject(new Error('The upload has stalled')), PATIENCE)
      }
      upload = new Upload(file, {
        endpoint: `${API}/uploads`,
        uploadUrl: typeof checkpoint === 'string' ? checkpoint : null,
        headers: { authorization },
        chunkSize: 1024 * 1024,
        // In the service worker, only a finished chunk counts as progress, so chunks are smaller.
        ...(typeof XMLHttpRequest === 'undefined' && { httpStack: fetchStack, chunkSize: 256 * 1024 }),
        // The queue retries and remembers, so tus does neither.
        retryDelays: null,
        storeFingerprintForResuming: false,
        onUploadUrlAvailable: () => context.saveCheckpoint(upload?.url).catch(reject),
        onProgress: (sent, total) => {
          expectProgress()
          context.progress(sent / (total || 1))
        },
        // Without this check, tus would start from zero after a 401 or 429 while it resumes. It
        // handles a lost upload, a wrong offset and a locked upload correctly by itself.
        onAfterResponse: async (_, response) => {
          const isFromTus = Boolean(response.getHeader('tus-resumable'))
          if (isFromTus && [404, 409, 410, 423].includes(response.getStatus())) return
          await this.#check(response.getStatus(), response.getHeader('retry-after'), response.getBody())
          if (!isFromTus) throw unconfirmed()
        },
        onSuccess: () => resolve(String(upload?.url)),
        onError: (error) =>
          reject(error instanceof DetailedError && error.causingError instanceof Error ? error.causingError : error),
      })
      signal.addEventListener('abort', () => reject(signal.reason))
      expectProgress()
      upload.start()
    }).finally(() => {
      clearTimeout(timer)
      return upload?.abort()
    })
  }

  /** A token is fetched when a task runs, because one in its input would expire in the queue. */
  async #authorization(signal: AbortSignal): Promise<string> {
    if (this.#token === null) {
      const response = await fetch(`${API}/token?user=${this.#user}`, {
        method: 'POST',
        redirect: 'error',
        signal: withDeadline(signal),
      })
      const { token } = Object(await response.json().catch(() => null))
      if (!response.ok || typeof token !== 'string') throw new Error('Could not sign in')
      this.#token = token
    }
    return `Bearer ${this.#token}`
  }

  /** Throws for an error status. Any other status is no confirmation yet. */
  async #check(status: number, retryAfter: string | null | undefined, body: string): Promise<void> {
    if (status < 400) return
    const message = body || `HTTP ${status}`
    if (status === 429) {
      const ms = delayOf(retryAfter)
      await this.#pause(ms)
      throw new RetryAfter(ms, message)
    }
    if (status === 401) this.#token = null
    throw status === 401 || status === 408 || status >= 500 ? new Error(message) : new NonRetryable(message)
  }
}
