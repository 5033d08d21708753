/*
 * Tabs stay open for weeks, so pages of several builds share a queue. Earlier builds only know JSON
 * and bytes as values, and when they rewrite a record, they drop each field that they do not know.
 * So what later builds need is in two fields that earlier builds keep: in labels among `requires`,
 * and at the end of the nonce.
 */
import { KeeperError } from '../../base/errors.ts'
import { LABELS_MAX, type Labels } from '../names.ts'
import type { TaskRecord } from './task-record.ts'

/**
 * A worker with this label can read every value. A task whose input or checkpoint is more than JSON
 * requires the label, so that no dispatcher gives the task to another worker.
 */
const VALUES_LABEL = 'tabkeeper:values'

/**
 * The same for files: workers that can fetch them have this label, and tasks whose input has files
 * require it.
 */
const FILES_LABEL = 'tabkeeper:files'

/**
 * The labels of a worker that can fetch files. If its own labels leave no space for FILES_LABEL and
 * VALUES_LABEL, it gets no tasks whose input has files.
 */
export const offerFilesLabel = (labels: Labels): Labels =>
  Object.keys(labels).length + 2 <= LABELS_MAX ? { ...labels, [FILES_LABEL]: true } : labels

export const hasFilesLabel = (labels: Labels): boolean => Object.hasOwn(labels, FILES_LABEL)

/**
 * The labels that a task requires whose input has files. Throws BadArguments if its own labels
 * leave no space for this one and VALUES_LABEL.
 */
export function requireFilesLabel(requires: Labels): Labels {
  if (Object.keys(requires).length + 2 <= LABELS_MAX) return { ...requires, [FILES_LABEL]: true }
  const message = `requires may have at most ${LABELS_MAX - 2} labels, since the input has a file`
  throw new KeeperError('BadArguments', message, { path: 'requires' })
}

/**
 * The labels of a worker of this build. If its own labels leave no space, it only gets tasks whose
 * values are JSON or bytes.
 */
export const offerValuesLabel = (labels: Labels): Labels =>
  Object.keys(labels).length < LABELS_MAX ? { ...labels, [VALUES_LABEL]: true } : labels

export const hasValuesLabel = (labels: Labels): boolean => Object.hasOwn(labels, VALUES_LABEL)

/**
 * The labels that a task requires, by whether its input or checkpoint is more than JSON. Throws
 * BadArguments if its own labels leave no space for one more.
 */
export function requireValuesLabel(requires: Labels, isBeyondJson: boolean): Labels {
  if (hasValuesLabel(requires) === isBeyondJson) return requires
  const { [VALUES_LABEL]: _, ...own } = requires
  if (!isBeyondJson) return own
  if (Object.keys(own).length < LABELS_MAX) return { ...own, [VALUES_LABEL]: true }
  const message = `requires may have at most ${LABELS_MAX - 1} labels, since an input or checkpoint is no JSON`
  throw new KeeperError('BadArguments', message, { path: 'requires' })
}

/** The labels without those that this library adds. */
export function ownLabels(labels: Labels): Labels {
  const { [VALUES_LABEL]: _, [FILES_LABEL]: __, ...own } = labels
  return own
}

const READS_ALL = '+'

/** The nonce of a task that a page of this build adds. */
export const nonceOfThisBuild = (nonce: string): string => nonce + READS_ALL

/**
 * Can the page that added the task read every value? If not, the task's result, progress and
 * checkpoint are written by `JSON.stringify`, as earlier builds do.
 */
export const readsEveryValue = ({ nonce }: Pick<TaskRecord, 'nonce'>): boolean => nonce.endsWith(READS_ALL)
