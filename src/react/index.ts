'use client'
// The entry point `tabkeeper/react`. Its components support server-side rendering: they open
// nothing until they run in a browser.
export type { Format, FormatOptions } from '../stores/format.ts'
export type { JobStatus, JobStoreOptions } from '../stores/job.ts'
export type { Jobs } from '../stores/jobs.ts'
export type { GroupMember, Members } from '../stores/members.ts'
export type { ValueStatus } from '../stores/shared-value.ts'
export type { Standing } from '../stores/source.ts'
export type { Tasks } from '../stores/tasks.ts'
export type { KeeperStatus } from './open-keeper.ts'
export { KeeperProvider, type KeeperProviderProps, useKeeper, useKeeperState } from './provider.ts'
export { type BatchStatus, useBatch } from './use-batch.ts'
export { type OpenChannel, type Others, useChannel, useOthers } from './use-channel.ts'
export { type Children, useChildren } from './use-children.ts'
export { type UseJobOptions, useJob } from './use-job.ts'
export { useJobs } from './use-jobs.ts'
export {
  type LeadershipOptions,
  type Leading,
  type Locked,
  useLeadership,
  useLock,
} from './use-lock.ts'
export { useMembers } from './use-members.ts'
export { type MembershipOptions, type OwnMembership, useMembership } from './use-membership.ts'
export { type TaskStatus, useTask } from './use-task.ts'
export { useTasks } from './use-tasks.ts'
export { type SetValue, type SharedState, useValue } from './use-value.ts'
export { type NamedValue, useValues, type Values } from './use-values.ts'
export {
  type GuestStatus,
  type ServedGuests,
  useServeGuests,
  useWorker,
  useWorkFor,
  type WorkerStatus,
} from './use-worker.ts'
