import { editIn, type Mutant } from './mutant.ts'

const edit = editIn('src')

/** Mutants of the promises to clients. */
export const SERVICE_MUTANTS: readonly Mutant[] = [
  {
    name: 'seen-zxid-not-checked',
    why: 'a replica serves a client that has already seen later writes elsewhere',
    harness: 'tree',
    budget: 400,
    edits: [
      edit('sessions/clients', 'asked.lastZxidSeen > this.#state.applied', 'asked.lastZxidSeen < -1'),
      // The transaction by which a session moves would hide this, because the replica applies it
      // before it answers. So it is removed too.
      edit(
        'sessions/clients',
        'this.#sendToLeader({ kind, session, origin: ids.origin, timeout, password, numberingId: connection.numberingId })',
        'if (isNew || !this.#state.sessions.get(session)) this.#sendToLeader({ kind, session, origin: ids.origin, timeout, password, numberingId: connection.numberingId })\n else { connection.takeAwaited(); this.#onSessionReady(connection, password, this.#state.applied, { error: 0, outcomes: [], changes: [] }) }',
      ),
    ],
  },
  {
    name: 'sync-answered-locally',
    why: 'a replica answers a sync without asking the leader',
    harness: 'tree',
    budget: 400,
    edits: [edit('sessions/clients', "this.#out.order({ kind: 'sync', tag })", 'this.synced(tag)')],
  },
  {
    name: 'event-after-its-reply',
    why: 'a watch fires after the reply that shows the change',
    harness: 'tree',
    budget: 200,
    edits: [
      edit(
        'sessions/clients',
        'for (const change of applied.changes) {',
        'for (const change of [] as typeof applied.changes) {',
      ),
      edit(
        'sessions/clients',
        'if (requester !== undefined) this.#answerTxn(requester, zxid, txn, applied)',
        'if (requester !== undefined) this.#answerTxn(requester, zxid, txn, applied)\n for (const { type, path, acl } of applied.changes)\n for (const id of this.watches.fire({ type, path, acl }).keys()) this.#sendEvent(id, zxid, type, path)',
      ),
    ],
  },
  {
    name: 'one-shot-fires-again',
    why: 'a one-shot watch fires more than once',
    harness: 'tree',
    budget: 200,
    edits: [
      edit(
        'sessions/watches',
        'watchers.set(connection, (modes & uses) !== 0)\n if ((modes & uses) !== 0) this.#put',
        'watchers.set(connection, false)\n if (modes < 0) this.#put',
      ),
    ],
  },
  {
    name: 'missed-change-not-reported',
    why: 'a client that comes back with its watches does not learn of the changes since it left',
    harness: 'tree',
    budget: 400,
    edits: [edit('sessions/restore-watches', 'mzxid > since ?', 'mzxid < 0 ?')],
  },
  {
    name: 'close-leaves-an-ephemeral',
    why: 'a session ends, and one of its ephemeral nodes stays',
    harness: 'tree',
    budget: 200,
    edits: [edit('tree/apply', 'endingWith(state, session, body.paths)', 'new Set(body.paths.slice(1))')],
  },
  {
    name: 'close-forgets-what-is-on-its-way',
    why: 'the txn that ends a session does not name ephemerals that are proposed and not yet applied (ZOOKEEPER-1208)',
    // Replicas also delete the nodes that the txn does not name, so lives hardly ever show this.
    harness: 'test',
    budget: 1,
    shownBy: 'tree/prepare',
    edits: [
      edit(
        'tree/prepare',
        'const paths = this.#overlay.ephemeralsOf(session)',
        'const paths = [...this.#state.tree.ephemeralsOf(session)]',
      ),
    ],
  },
  {
    name: 'left-connection-acts',
    why: 'a replica executes requests of a connection that its session has left (SessionMoved)',
    harness: 'tree',
    budget: 1000,
    edits: [edit('tree/prepare', 'if (known.origin !== origin) return refused(ERROR_CODES.SessionMoved)', '')],
  },
  {
    name: 'new-leader-impatient',
    why: 'a new leader gives sessions less than their full timeout to send something',
    harness: 'tree',
    budget: 400,
    edits: [
      edit(
        'sessions/leader',
        'this.#expiry.touch(id, timeout, now)\n  }',
        'this.#expiry.touch(id, timeout / 20, now)\n  }',
      ),
    ],
  },
  {
    name: 'any-version-will-do',
    why: 'a conditional write does not check the version',
    harness: 'tree',
    budget: 200,
    edits: [edit('tree/prepare-op', 'expected !== -1 && expected !== current', 'expected < -1')],
  },
  {
    name: 'write-overtakes-its-sync',
    why: 'a write is sent while an earlier sync of its connection has no answer yet, so the replies can come in the wrong order',
    harness: 'tree',
    budget: 400,
    edits: [edit('sessions/connection', 'return this.#firstUnsynced < this.#pending.length', 'return false')],
  },
  {
    name: 'sleeper-keeps-its-role',
    // Such a follower still needs its leader for everything. So lives would only show that it loses
    // time. For a leader that slept, see late-leader-mutants.ts.
    why: 'a follower that slept reads the messages that waited as if nothing had happened',
    harness: 'scenario',
    budget: 1,
    shownBy: 'disloyal-learner',
    edits: [edit('zab/liveness', "  stepDown(peer, 'this replica slept', orders)", '')],
  },
  {
    name: 'sync-without-quorum',
    // In lives, a deposed leader notices the silence before its successor has committed anything:
    // 2,000 lives did not reveal this.
    why: 'a leader answers a sync without making sure that a quorum still follows it',
    harness: 'scenario',
    budget: 1,
    shownBy: 'sync-read',
    edits: [edit('zab/sync-read', 'if (!confirmed) return', '')],
  },
  {
    name: 'retry-not-recognised',
    why: 'a request that is repeated under its number is carried out again',
    harness: 'tree',
    budget: 200,
    edits: [edit('tree/prepare', "if (before === 'again')", "if (before === 'again' && repliesRead < 0)")],
  },
  {
    name: 'key-taken-at-its-word',
    why: 'a session that shows a public key need not prove that it has the private one',
    harness: 'test',
    budget: 1,
    shownBy: 'client/key',
    edits: [
      edit(
        'replica/key-check',
        'if (!(await subtle.verify(ECDSA, key, signature, message))) return null',
        'if (key.type !== "public" || signature.length !== 64 || message.length === 0) return null',
      ),
    ],
  },
  {
    name: 'watches-resume-late',
    why: 'a watch that continues after a reconnect leaves out the first txn that its client missed',
    harness: 'tree',
    budget: 200,
    edits: [edit('sessions/restore-watches', 'recent.after(since)', 'recent.after((since + 1) as Zxid)')],
  },
]
