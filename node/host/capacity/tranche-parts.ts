// Describes a tranche that is submitted in parts.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { EndedTask, Submission } from '../../scheduler/driver.ts'

export interface Part {
  readonly tag: string
  tasks: readonly number[]
  /**
   * The scheduler's job id. Absent until the scheduler has responded; '' if it rejected the part.
   */
  localId?: string
}

export interface TrancheState {
  readonly parts: Part[]
  /** Tasks not yet assigned to a part. */
  waiting: readonly number[]
  held: readonly number[]
  /** Tasks that ended without reaching the scheduler. */
  readonly ended: { readonly taskIndex: number; readonly status: EndedTask }[]
  /** The size of a part, after the scheduler has rejected a larger array. */
  tasksMax?: number
  /** The gate of a copy was opened, possibly before its task was submitted. */
  isGateOpen?: true
}

export interface LimitedTranche {
  readonly sequence: number
  readonly submission: Submission
  readonly note: TrancheState
  /** Submitted tasks that were observed to have finished since the daemon started. */
  readonly over: Set<number>
  /** The scheduler's queue was full when `over` had this size. */
  fullAt?: number
}

export type TaskSelection = readonly number[] | 'all'

/** The first part uses the tranche's tag, which administrators see in `gridnode admin guests`. */
export function partTag(tag: string, number: number): string {
  return number === 0 ? tag : sha256Hex('gridnode/v1/part\n', `${tag} ${number}`).slice(0, 16)
}

export function half(tasks: readonly number[]): number {
  return Math.ceil(tasks.length / 2)
}

/** Counts the tasks of all parts that were not observed to have finished. */
export function openTasks({ note, over }: Pick<LimitedTranche, 'note' | 'over'>): number {
  return note.parts.flatMap(({ tasks }) => tasks).filter((task) => !over.has(task)).length
}

export function among(tasks: readonly number[], selected: TaskSelection): readonly number[] {
  const included = new Set(selected === 'all' ? tasks : selected)
  return tasks.filter((task) => included.has(task))
}

export function without(tasks: readonly number[], others: readonly number[]): readonly number[] {
  const excluded = new Set(others)
  return tasks.filter((task) => !excluded.has(task))
}
