import { DEVICE_MUTANTS } from './devices/device-mutants.ts'
import { EARLY_COMMIT_MUTANTS } from './early-commit-mutants.ts'
import { ELECTION_MUTANTS } from './election-mutants.ts'
import { FILES_MUTANTS } from './files/files-mutants.ts'
import { HOLD_MUTANTS } from './holds/hold-mutants.ts'
import { JOB_MUTANTS } from './jobs/job-mutants.ts'
import { JOURNAL_MUTANTS } from './journal-mutants.ts'
import { LATE_LEADER_MUTANTS } from './late-leader-mutants.ts'
import { LEAVING_MUTANTS } from './leaving-mutants.ts'
import { editIn, type Mutant } from './mutant.ts'
import { QUIET_MUTANTS } from './quiet-mutants.ts'
import { RELAY_MUTANTS } from './relay-mutants.ts'
import { RESTORED_MUTANTS } from './restored/restored-mutants.ts'
import { SAFETY_MUTANTS } from './safety-mutants.ts'
import { SCALE_MUTANTS } from './scale-mutants.ts'
import { SERVICE_MUTANTS } from './service-mutants.ts'
import { TAKEOVER_MUTANTS } from './takeover/takeover-mutants.ts'
import { ACCESS_MUTANTS } from './tasks/access-mutants.ts'
import { POOL_MUTANTS } from './tasks/pool-mutants.ts'
import { TASK_MUTANTS } from './tasks/task-mutants.ts'
import { TRANSFER_MUTANTS } from './transfer-mutants.ts'
import { PAUSE_MUTANTS } from './witness/pause-mutants.ts'
import { SECRET_MUTANTS } from './witness/secret-mutants.ts'
import { SERVER_LOG_MUTANTS } from './witness/server-log-mutants.ts'
import { WITNESS_MUTANTS } from './witness/witness-mutants.ts'

const edit = editIn('src/zab')

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'canary',
    why: 'one replica in some hundreds throws for no reason. If the run passes all the same, it checks nothing',
    harness: 'walk',
    budget: 2000,
    edits: [
      edit(
        'broadcast',
        "const role = peer.role\n if (role.kind === 'leading' && role.phase === 'broadcast') { if (!holdsBatchBack(peer, role)) propose",
        "const role = peer.role\n if (peer.options.seed % 499 === 7) throw new Error(\"canary\")\n if (role.kind === 'leading' && role.phase === 'broadcast') { if (!holdsBatchBack(peer, role)) propose",
      ),
    ],
  },
  ...SERVICE_MUTANTS,
  ...TASK_MUTANTS,
  ...POOL_MUTANTS,
  ...ACCESS_MUTANTS,
  ...FILES_MUTANTS,
  ...TRANSFER_MUTANTS,
  ...JOB_MUTANTS,
  ...DEVICE_MUTANTS,
  ...HOLD_MUTANTS,
  ...TAKEOVER_MUTANTS,
  ...SAFETY_MUTANTS,
  ...QUIET_MUTANTS,
  ...LATE_LEADER_MUTANTS,
  ...EARLY_COMMIT_MUTANTS,
  ...SCALE_MUTANTS,
  ...WITNESS_MUTANTS,
  ...PAUSE_MUTANTS,
  ...SERVER_LOG_MUTANTS,
  ...SECRET_MUTANTS,
  ...RESTORED_MUTANTS,
  {
    name: 'ack-before-durable',
    why: 'a follower acknowledges a proposal that its disk does not have (ZOOKEEPER-3023)',
    harness: 'walk',
    budget: 5000,
    edits: [
      edit(
        'broadcast',
        "  write(peer, [{ kind: 'append', entries }], { kind: 'nothing' }, orders)\n}\n\n/** 5.",
        "  write(peer, [{ kind: 'append', entries }], { kind: 'nothing' }, orders)\n  sendToLeader(role, { kind: 'ack', nonce: role.nonce, zxid: lastZxid(peer.history) }, orders)\n}\n\n/** 5.",
      ),
    ],
  },
  {
    name: 'leader-counts-itself-early',
    why: 'a leader counts its own disk before it has written',
    harness: 'walk',
    budget: 5000,
    edits: [
      edit(
        'broadcast',
        'id === peer.options.id ? peer.durable.zxid :',
        'id === peer.options.id ? lastZxid(peer.history) :',
      ),
    ],
  },
  {
    name: 'newleader-acked-early',
    why: 'NEWLEADER is acknowledged before the history is durable (ZOOKEEPER-3911, 4646)',
    harness: 'walk',
    budget: 20_000,
    edits: [
      edit(
        'synchronization',
        "  role.phase = 'awaitingUpToDate'\n",
        "  role.phase = 'awaitingUpToDate'\n  learnerSyncStored(peer, role, role.epoch, message.last, orders)\n",
      ),
    ],
  },
  {
    name: 'epoch-before-history',
    why: 'the current epoch is durable before the history that it stands for (ZOOKEEPER-4643)',
    harness: 'walk',
    budget: 60_000,
    edits: [
      edit(
        'synchronization',
        "changes.push({ kind: 'currentEpoch', epoch: role.epoch },",
        "write(peer, [{ kind: 'currentEpoch', epoch: role.epoch }], { kind: 'nothing' }, orders)\n  changes.push(",
      ),
    ],
  },
  {
    name: 'no-truncation',
    why: 'a learner keeps a tail that the leader does not have (ZOOKEEPER-2845)',
    harness: 'walk',
    budget: 60_000,
    edits: [
      edit('synchronization', "mode: from < learner.lastZxid ? 'trunc' : 'diff', from", "mode: 'diff', from"),
      edit(
        'synchronization',
        "(holdsZxid(peer.history, sync.from) && (sync.mode === 'trunc') === sync.from < lastZxid(peer.history))",
        'holdsZxid(peer.history, sync.from)',
      ),
      edit('history', '!follows(last, entry.zxid)', 'entry.zxid < 0'),
    ],
  },
  {
    name: 'history-committed-early',
    why: 'the leader takes the history that it began with for committed before a quorum has it',
    harness: 'walk',
    budget: 5000,
    edits: [
      edit(
        'synchronization',
        'if (!hasQuorum(config, (id) => role.newLeaderAcks.has(id))) return',
        'if (role.newLeaderAcks.size === 0) return',
      ),
    ],
  },
  {
    name: 'followers-may-be-ahead',
    why: 'the leader does not check whether a voter that promises its epoch has more than the leader',
    harness: 'walk',
    budget: 60_000,
    edits: [
      edit(
        'discovery',
        'if (!noWorse(role.initialVote, { epoch: ack.currentEpoch, zxid: ack.lastZxid })) {',
        'if (ack.currentEpoch < -1) {',
      ),
    ],
  },
  {
    name: 'promise-counts-twice',
    why: 'a replica promises an epoch that it has promised before, so an epoch can get two leaders',
    harness: 'walk',
    budget: 400_000,
    edits: [
      edit(
        'discovery',
        'return sendAckEpoch(peer, role, false, orders)',
        'return sendAckEpoch(peer, role, true, orders)',
      ),
    ],
  },
  {
    name: 'promise-before-durable',
    why: 'ACKEPOCH leaves before the promise is on the disk',
    harness: 'walk',
    budget: 400_000,
    edits: [
      edit(
        'discovery',
        "{ kind: 'ackEpoch', generation: peer.generation }, orders)",
        "{ kind: 'nothing' }, orders)\n sendAckEpoch(peer, role, true, orders)",
      ),
    ],
  },
  {
    name: 'half-is-a-quorum',
    why: 'half of the voters are a quorum, instead of more than half',
    harness: 'walk',
    budget: 5000,
    edits: [edit('quorum', 'Math.floor(count / 2) + 1', 'Math.max(1, Math.floor(count / 2))')],
  },
  {
    name: 'no-session-nonce',
    why: 'messages of an aborted attempt over the same link are taken for those of the present one',
    harness: 'walk',
    budget: 60_000,
    edits: [
      edit('step', ' || learner.nonce !== message.nonce', ''),
      edit('step', ' || role.nonce !== message.nonce', ''),
      // Another field of the acknowledgement would reveal this, so it is removed too.
      edit('synchronization', 'learner.acked = ack.zxid', 'learner.acked = lastZxid(peer.history)'),
      edit('synchronization', "learner.stage !== 'syncing' || ack.epoch !== role.epoch", "learner.stage !== 'syncing'"),
    ],
  },
  {
    name: 'epoch-not-raised',
    why: 'the new epoch is the highest reported one, not one above it (ZOOKEEPER-1343)',
    harness: 'walk',
    budget: 5000,
    edits: [
      edit(
        'discovery',
        'Math.max(...role.acceptedEpochs.values()) + 1',
        'Math.max(1, ...role.acceptedEpochs.values())',
      ),
    ],
  },
  {
    name: 'finished-roles-act',
    why: 'a write that a finished role has ordered takes effect in the next role (ZOOKEEPER-4712)',
    harness: 'walk',
    budget: 200_000,
    edits: [
      edit('step', 'then.generation !== peer.generation', 'then.generation > peer.generation'),
      // The wait for the disk between two roles would hide this, so it is removed too.
      edit('election', 'peer.pending.length > 0 || peer.halted', 'peer.halted'),
    ],
  },
  {
    name: 'delivered-before-durable',
    why: 'a replica applies entries that its own disk may still lose (ZOOKEEPER-4882)',
    harness: 'walk',
    budget: 5000,
    edits: [edit('broadcast', 'Math.min(peer.committed, peer.durable.zxid) as Zxid', 'peer.committed')],
  },
  {
    name: 'joint-not-counted-in-commits',
    why: 'while the configuration is joint, a majority of the new voters alone commits',
    harness: 'walk',
    budget: 60_000,
    edits: [
      edit(
        'quorum',
        'return config.oldVoters === null ? byVoters :',
        'return config.oldVoters === null || byVoters >= 0 ? byVoters :',
      ),
    ],
  },
  {
    name: 'joint-not-counted-in-promises',
    why: 'while the configuration is joint, a majority of the new voters alone promises an epoch',
    harness: 'walk',
    budget: 400_000,
    edits: [
      edit(
        'discovery',
        'hasQuorum(config, (id) => role.acceptedEpochs.has(id))',
        'hasQuorum({ ...config, oldVoters: null }, (id) => role.acceptedEpochs.has(id))',
      ),
      edit(
        'discovery',
        'hasQuorum(config, (id) => role.epochAcks.has(id))',
        'hasQuorum({ ...config, oldVoters: null }, (id) => role.epochAcks.has(id))',
      ),
    ],
  },
  {
    name: 'joint-not-counted-in-newleader',
    why: 'while the configuration is joint, a majority of the new voters alone acknowledges NEWLEADER',
    harness: 'scenario',
    budget: 1,
    shownBy: 'joint-newleader',
    edits: [
      edit(
        'synchronization',
        'hasQuorum(config, (id) => role.newLeaderAcks.has(id))',
        'hasQuorum({ ...config, oldVoters: null }, (id) => role.newLeaderAcks.has(id))',
      ),
    ],
  },
  {
    name: 'format-not-raised',
    why: 'a leader writes txns of its version into a log that older versions would still open',
    harness: 'zab',
    budget: 50,
    edits: [edit('broadcast', 'if (peer.role === role) raiseFormat(peer, role, orders)', 'void raiseFormat')],
  },
  {
    name: 'history-kept-for-ever',
    why: 'memory keeps the whole log, also what was delivered long ago',
    harness: 'zab',
    budget: 50,
    edits: [
      edit(
        'broadcast',
        '? keep * HISTORY_FACTOR_DURING_SYNC : keep, LIMITS',
        '? keep * HISTORY_FACTOR_DURING_SYNC : 1e9, LIMITS',
      ),
    ],
  },
  {
    name: 'proposes-before-it-delivers',
    why: 'a leader takes requests before its own disk shows the history that it began with',
    harness: 'walk',
    budget: 60_000,
    edits: [
      edit(
        'broadcast',
        "  deliver(peer, role, orders)\n  orders.push({ kind: 'leading' })",
        "  orders.push({ kind: 'leading' })",
      ),
    ],
  },
  {
    name: 'no-joint-record',
    why: 'the new configuration replaces the old one in one step',
    harness: 'walk',
    budget: 60_000,
    edits: [
      edit(
        'autopilot',
        'voters: change.voters, oldVoters: config.voters }',
        'voters: change.voters, oldVoters: null }',
      ),
    ],
  },
  ...ELECTION_MUTANTS,
  ...JOURNAL_MUTANTS,
  ...LEAVING_MUTANTS,
  ...RELAY_MUTANTS,
]
