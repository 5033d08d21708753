// The public API of `tabkeeper`. `tabkeeper/react` and `tabkeeper/node` have their own index.ts.
export { type ErrorCode, KeeperError, type KeeperErrorDetails, type Outcome } from './base/errors.ts'
export type { EnsembleId, ReplicaId, SessionId } from './base/ids.ts'
export { formatZxid, type Zxid } from './base/zxid.ts'
export type {
  Acl,
  CallOptions,
  ClientState,
  CreateMode,
  CreateOptions,
  Data,
  Op,
  OpResult,
  Permission,
  ReadOp,
  ReadOpResult,
  ReadOptions,
  Stat,
  StateChange,
  VersionOptions,
  WatchEvent,
  WatchEventType,
  WatchNotice,
  ZnodeClient,
} from './client/api.ts'
export { type KeyPair, keyId } from './client/key-auth.ts'
export type { FileProgress } from './files/api.ts'
export type { IceServers, Inspection, KeeperEvents, KeeperOpenOptions, OwnCopy } from './keeper/api.ts'
export type {
  Channel,
  ChannelEvents,
  ChannelMessage,
  ChannelPresence,
  OtherPage,
  PostOptions,
} from './keeper/channels/channel.ts'
export type { KeeperEvent } from './keeper/events.ts'
export { type Guest, type WorkForOptions, workFor } from './keeper/guests/guest-api.ts'
export type { KeeperHost } from './keeper/host.ts'
export type { GroupOptions } from './keeper/joining/groups.ts'
export type { InvitationOptions } from './keeper/joining/invitation.ts'
export { Keeper, type KeeperBase } from './keeper/keeper.ts'
export type { ChangeSecretOptions } from './keeper/secret/change-secret.ts'
export type { Attendance, Barrier, DoubleBarrier } from './recipes/barrier.ts'
export type { Cache, CachedNode, CacheEvent } from './recipes/cache.ts'
export type { Cell, SetOptions, Versioned } from './recipes/cell.ts'
export type { Counter, IdGenerator } from './recipes/counter.ts'
export type { WaitOptions } from './recipes/deadline.ts'
export type { Election, Leader, Leadership, LeadOptions } from './recipes/election.ts'
export {
  type FencingToken,
  type Hold,
  type HoldSet,
  LockLostError,
  type LossCause,
  type LossPolicy,
} from './recipes/hold.ts'
export { jsonOf, textOf, toJson } from './recipes/json.ts'
export type { CountdownLatch } from './recipes/latch.ts'
export type { Lease, LeaseOptions, Leases } from './recipes/lease.ts'
export type { LockMode } from './recipes/lock-queue.ts'
export type { AcquireOptions, LockInfo, LockOptions, Locks, RevokeOptions } from './recipes/locks.ts'
export type { Group, Member, Membership } from './recipes/membership.ts'
export type { Partition, PartitionOptions, Share } from './recipes/partition.ts'
export type { PlainQueue, QueueItem } from './recipes/plain-queue.ts'
export type { Presence } from './recipes/presence.ts'
export type { PermitOptions, Semaphore } from './recipes/semaphore.ts'
export type {
  ProviderOptions,
  RemoteService,
  ServiceInstance,
  ServiceProvider,
  Services,
  Strategy,
} from './recipes/services.ts'
export { BroadcastChannelSignaling } from './signaling/broadcast-channel.ts'
export type { Candidate, Envelope, Knock, Negotiation, SealedSignal, Signal } from './signaling/signal.ts'
export type { Signaling } from './signaling/signaling.ts'
export type { QueueStats } from './tasks/dispatcher/state.ts'
export type { GuestService } from './tasks/guests/guest-service.ts'
export type {
  GuestInfo,
  GuestLinkInfo,
  GuestResult,
  GuestResultOf,
  GuestTerms,
  ServeGuestsOptions,
} from './tasks/guests/guest-types.ts'
export type {
  DeviceProgress,
  ItemFailure,
  ItemResult,
  Job,
  JobProgress,
  JobReport,
  JobResult,
  MapOptions,
  ResultsOptions,
} from './tasks/job-types.ts'
export type { Labels } from './tasks/names.ts'
export type { Batch, BatchProgress } from './tasks/queue/batch.ts'
export type { DeadLetter, PauseOptions } from './tasks/queue/queue-admin.ts'
export type { QueueEventFor, QueueEventTarget } from './tasks/queue/queue-event-target.ts'
export type { QueueEvent } from './tasks/queue/queue-events.ts'
export type { ScheduleInfo } from './tasks/queue/schedules.ts'
export type { SchemaIssue, SchemaResult, StandardSchema, TaskSchemas } from './tasks/queue/schemas.ts'
export type { TaskQuery } from './tasks/queue/task-query.ts'
export type { ConfigChange, GroupLimits, QueueConfig, Rate } from './tasks/records/queue-config.ts'
export type { BackoffOptions, RetryOptions } from './tasks/records/retry-policy.ts'
export type { MissedTimes, OverlapRule, ScheduleTimes } from './tasks/records/schedule.ts'
export type { DoneBy, OnDepFail, TaskFailure } from './tasks/records/task-record.ts'
export {
  JobIncompleteError,
  NonRetryable,
  NotOnThisDevice,
  QueueFullError,
  RetryAfter,
  type RunEnd,
  RunEndedError,
  TaskCancelledError,
  TaskError,
  TaskFailedError,
} from './tasks/task-error.ts'
export type { TaskQueue, TaskQueueOptions } from './tasks/task-queue.ts'
export type {
  AddOptions,
  AnyTasks,
  DedupOptions,
  Handler,
  Handlers,
  ResultOptions,
  SetupOptions,
  SharedOf,
  TaskContext,
  TaskHandle,
  TaskItem,
  TaskMap,
  TaskReasonCode,
  TaskReport,
  TaskState,
  TaskType,
  WorkerOptions,
} from './tasks/task-types.ts'
export type { HandlerModule, HandlerWorker } from './tasks/worker/pool-worker.ts'
export { serveTasks } from './tasks/worker/serve-tasks.ts'
export type { CloseOptions, TaskWorker } from './tasks/worker/task-worker.ts'
