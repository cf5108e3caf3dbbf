// [NATIVE-11] Builds the arguments with which a generated script is submitted to the home's scheduler.
//
// Invariant: of the daemon's arguments, only resource requests are used, so the daemon cannot make
// the user run a command or write a file.

import { rangesSize } from '../../../protocol/base/ranges.ts'
import type { NativeKind } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { nativeCommands, type Condition, type OwnRequest } from './submit-commands.ts'

/** Returns whether the scheduler must number the tasks from 1, instead of by their indices. */
export function isByPosition(scheduler: NativeKind, { array }: Pick<OwnRequest, 'array'>): boolean {
  return array !== undefined && nativeCommands[scheduler].hasIndices?.(array.tasks) === false
}

/** Returns undefined if the scheduler cannot express the array. */
export function ownArguments(scheduler: NativeKind, request: OwnRequest): string[] | undefined {
  const name = schedulerName(request.name)
  const given = request.array
  const array =
    given && isByPosition(scheduler, request)
      ? { ...given, tasks: [[1, rangesSize(given.tasks)]] as const }
      : given
  return nativeCommands[scheduler]
    .own({ ...request, name, array })
    ?.filter((one) => typeof one === 'string')
}

/** Omits the options that the cluster's product lacks, to judge by the driver's arguments. */
export function supportedArguments(
  scheduler: NativeKind,
  { own, offered }: Record<'own' | 'offered', readonly string[]>,
): string[] {
  const { optional = [] } = nativeCommands[scheduler]
  return own.filter((word) => !optional.includes(word) || offered.includes(word))
}

/** The schedulers restrict the characters of a name, and its first one. */
export function schedulerName(name: string): string {
  return name.replaceAll(/[^\w.+-]/g, '_').replace(/^(?![A-Za-z])/, 'job')
}

export function conditionArguments(
  scheduler: NativeKind,
  all: readonly Condition[],
): string[] | undefined {
  return nativeCommands[scheduler].after?.(all)
}

/** Selects the resource requests among the arguments of the daemon's driver. */
export function resourceArguments(scheduler: NativeKind, given: readonly string[]): string[] {
  const { resources } = nativeCommands[scheduler]
  return given.flatMap((word, at) => {
    const option = word.replace(/^(--[a-z-]+=).*/s, '$1')
    if (!Object.hasOwn(resources, option)) return []
    const words = given.slice(at, at + 1 + resources[option]!)
    // Torque has resources that name a script.
    const isPlain = words.slice(1).every((one) => !/^-|logue\s*=/i.test(one))
    return isPlain && words.length > resources[option]! ? words : []
  })
}
