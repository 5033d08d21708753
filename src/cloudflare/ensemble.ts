import { GRANT_TERMS } from '../server/bootstrap.ts'
import { Hub } from '../server/hub.ts'
import { IceIssuer } from '../server/ice.ts'
import { DEFAULT_LIMITS } from '../server/limits.ts'
import { CLOSE } from '../server/line.ts'
import { DAY_MS } from '../server/log/uptime-days.ts'
import { type Attachment, ObjectConnection, type ObjectServices } from './object-connection.ts'
import { autoResponse, type ObjectSocket, type ObjectState, upgrade, type WorkerEnvironment } from './platform.ts'
import { type Settings, settingsOf } from './settings.ts'
import { SqlStore } from './sql-store.ts'
import { ATTACHMENT_HEADER, dismiss } from './worker.ts'

const CLOSING = 2
/** The runtime refuses an alarm that is centuries away. */
const ALARM_DAYS_MAX = 3650
/**
 * A page's keepalive message. Cloudflare's runtime answers it without waking the object, and
 * without charge.
 */
const PING = '{"type":"ping","links":true}'

/**
 * The Durable Object that runs the signaling server for one route, the hash of an ensemble's name.
 * Export it from your Worker, and bind it as `ENSEMBLES`. It hibernates while its connections are
 * idle.
 */
export class Ensemble {
  readonly #state: ObjectState
  readonly #limits: Settings
  readonly #services: ObjectServices
  /** The logic of the signaling server, which is shared with the server for Node. */
  readonly #hub: Hub
  readonly #store: SqlStore
  readonly #connections = new Map<ObjectSocket, ObjectConnection>()
  /** True if the alarm is known to be at most a day away. */
  #sweepsSoon = false

  /**
   * Only Cloudflare's runtime calls this.
   *
   * @hidden
   */
  constructor(state: object, env: WorkerEnvironment) {
    // The Worker has logged the warnings.
    const limits = settingsOf(env, () => undefined)
    this.#state = state as ObjectState
    this.#limits = limits
    this.#store = new SqlStore(this.#state.storage, (isFirst) => this.#sweepSoon(isFirst))
    const notice = (message: string): void => console.warn(message)
    this.#store.onfailure = (error) => notice(error === null ? 'The store works again.' : `StorageFailed: ${error}`)
    const founding = { ...GRANT_TERMS, topicsMax: limits.foundingTopicsMax }
    // `founding` has the limits for deciding which page may create an ensemble. `isComplete` means
    // that the store knows all existing ensembles. So after a restart, the hub need not wait for
    // members to report their ensembles before it lets a page create one.
    this.#hub = new Hub({ limits, founding, isComplete: true, keepsLogs: true, notice })
    const issuer = new IceIssuer(limits.turnSecret, limits.turnCredentialsPerMinute, this.#hub.refusals)
    this.#services = { hub: this.#hub, issuer, fixedIce: limits.ice ?? [] }
    void this.#state.blockConcurrencyWhile(() => this.#wake())
  }

  /** @internal Only the Worker can reach an object, so its requests are trusted. */
  async fetch(request: Request): Promise<Response> {
    if (request.method === 'DELETE') {
      const deleted = await this.#hub.delete(() => true)
      return Response.json(deleted.length)
    }
    // The Worker passes a client's address and authorization in this header. A request without it
    // is a health check.
    const attached = request.headers.get(ATTACHMENT_HEADER)
    if (attached === null) {
      await this.#store.check()
      const works = this.#store.failure === null
      return Response.json({ status: works ? 'ok' : 'failing' }, { status: works ? 200 : 503 })
    }
    const attachment = JSON.parse(decodeURIComponent(attached)) as Attachment
    const crowded = this.#crowded(attachment.address)
    if (crowded !== null) return dismiss(request, 429, crowded)
    const [response, socket] = upgrade()
    this.#state.acceptWebSocket(socket)
    await this.#serve(socket, attachment)
    return response
  }

  /** @internal */
  async webSocketMessage(socket: ObjectSocket, data: string | ArrayBuffer): Promise<void> {
    const message = typeof data === 'string' ? data : new Uint8Array(data)
    const connection = this.#connections.get(socket)
    if (message.length <= Math.max(this.#limits.messageBytesMax, DEFAULT_LIMITS.messageBytesMax))
      await connection?.received(message)
    else connection?.close(CLOSE.tooLarge, 'too large a message')
  }

  /** @internal */
  webSocketClose(socket: ObjectSocket): void {
    const connection = this.#connections.get(socket)
    if (connection !== undefined) connection.close(CLOSE.normal, '')
    // This close event has woken the object from hibernation, so the socket has no connection here.
    else if (socket.readyState === CLOSING) socket.close(CLOSE.normal, '')
  }

  /** @internal */
  webSocketError(socket: ObjectSocket): void {
    this.webSocketClose(socket)
  }

  /** @internal */
  async alarm(): Promise<void> {
    // Delete the expired marks, which record that an ensemble exists, and then the expired logs.
    await this.#hub.bootstrap.sweep(0)
    await this.#hub.maintain()
    await this.#store.purge()
    // Each alarm is billed, so the object sleeps until something can expire.
    const { bootstrap, logs } = this.#hub
    const day = (await logs?.nextSweepDay(this.#limits.keepDays)) ?? Number.POSITIVE_INFINITY
    const wait = Math.min(day * DAY_MS, await bootstrap.nextExpiry()) - Date.now()
    const { storage } = this.#state
    this.#sweepsSoon = false
    if (wait === Number.POSITIVE_INFINITY) await storage.deleteAlarm()
    else await storage.setAlarm(Date.now() + Math.min(ALARM_DAYS_MAX, Math.max(1, Math.ceil(wait / DAY_MS))) * DAY_MS)
  }

  /**
   * Opens the store, and resumes the sockets that stayed open during hibernation. One table holds
   * both the `logs` and the `marks`, which record the ensembles that exist.
   */
  async #wake(): Promise<void> {
    const [state, store] = [this.#state, this.#store]
    await this.#hub.open({
      marks: store,
      logs: store,
      id: state.id.toString().slice(0, 16),
      peers: null,
      alwaysOn: true,
    })
    state.setWebSocketAutoResponse(autoResponse(PING, this.#hub.pong))
    for (const socket of state.getWebSockets()) {
      const attachment = socket.deserializeAttachment() as Attachment | null
      if (attachment !== null) await this.#serve(socket, attachment)
    }
  }

  #serve(socket: ObjectSocket, attachment: Attachment): Promise<void> {
    const connection = new ObjectConnection(this.#services, socket, attachment, () => this.#connections.delete(socket))
    this.#connections.set(socket, connection)
    return connection.save()
  }

  /**
   * Returns the reason for refusing another connection from this address, or null if there is room.
   */
  #crowded(address: string): string | null {
    const { connectionsMax, connectionsPerAddress } = this.#limits
    const all = [...this.#connections.values()]
    const isFull = all.length >= connectionsMax
    if (!isFull && all.filter((one) => one.address === address).length < connectionsPerAddress) return null
    const reason = isFull ? 'too many connections' : 'too many connections from its address'
    this.#hub.refusals.atLimit(isFull ? 'connectionsMax' : 'connectionsPerAddress', `A page is refused: ${reason}`)
    return reason
  }

  /** Sets the alarm after a write. Deleting the database has removed any alarm before the first. */
  async #sweepSoon(isFirst: boolean): Promise<void> {
    if (this.#sweepsSoon && !isFirst) return
    this.#sweepsSoon = true
    const { storage } = this.#state
    const time = Date.now() + DAY_MS
    const planned = await storage.getAlarm()
    if (planned === null || planned > time) await storage.setAlarm(time)
  }
}
