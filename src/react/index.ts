'use client'
// The entry point `tabkeeper/react`. Its components support server-side rendering: they open
// nothing until they run in a browser.
export type { Format, FormatOptions } from './format.ts'
export type { KeeperStatus } from './open-keeper.ts'
export { KeeperProvider, type KeeperProviderProps, useKeeper, useKeeperState } from './provider.ts'
export type { Standing } from './source.ts'
export { type BatchStatus, useBatch } from './use-batch.ts'
export { type OpenChannel, type Others, useChannel, useOthers } from './use-channel.ts'
export { type Children, useChildren } from './use-children.ts'
export { type JobStatus, type UseJobOptions, useJob } from './use-job.ts'
export { type Jobs, useJobs } from './use-jobs.ts'
export {
  type LeadershipOptions,
  type Leading,
  type Locked,
  useLeadership,
  useLock,
} from './use-lock.ts'
export { type GroupMember, type Members, useMembers } from './use-members.ts'
export { type MembershipOptions, type OwnMembership, useMembership } from './use-membership.ts'
export { type TaskStatus, useTask } from './use-task.ts'
export { type Tasks, useTasks } from './use-tasks.ts'
export { type SetValue, type SharedState, useValue, type ValueStatus } from './use-value.ts'
export { type NamedValue, useValues, type Values } from './use-values.ts'
export {
  type GuestStatus,
  type ServedGuests,
  useServeGuests,
  useWorker,
  useWorkFor,
  type WorkerStatus,
} from './use-worker.ts'
