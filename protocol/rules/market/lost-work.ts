// Defines why work was discarded after a silence between its home and its host, and describes the
// loss for the owner and for the host's administrator [ADOPT-7].

import { formatDuration } from '../../base/units.ts'

const reasonTexts = {
  replaced: 'the task was placed again in the meantime',
  cancelled: 'the owner cancelled or requeued the task',
  ended: 'the task could not be placed again and has ended',
  stalled: 'the task made no progress within its time limits',
  host_gave_up: 'the host no longer has the task',
  host_too_old: "other tasks were placed again, and the host's version cannot continue the rest",
  abandoned: 'an administrator abandoned the other site',
  home_silent: 'the home did not respond within staging.keep_results',
  unknown: 'the home no longer expects the task',
} as const

/** These codes are sent in acknowledgments and stored. */
export type LossReason = keyof typeof reasonTexts

export const lossReasons = Object.keys(reasonTexts) as readonly LossReason[]

/** Runs that were started, and whose results are not used. */
export interface LostWork {
  readonly tasks: number
  readonly coreSeconds: number
  /** The other site, the reason and the time of the latest loss. */
  readonly site: string
  readonly reason: LossReason
  readonly epochMs: number
}

/** Returns `unknown` for any other code. */
export function parseLossReason(code: string | undefined): LossReason {
  return code !== undefined && Object.hasOwn(reasonTexts, code) ? (code as LossReason) : 'unknown'
}

function amountText({ tasks, coreSeconds }: LostWork, qualifier = ''): string {
  const runs = `${tasks} ${tasks === 1 ? 'run' : 'runs'}`
  return `${runs} with ${qualifier}${formatDuration(coreSeconds)} of core time`
}

/** The home knows the runtime only up to its last contact with the host. */
export function ownerLossText(lost: LostWork): string {
  const { site, reason } = lost
  return `${amountText(lost, 'at least ')}, while ${site} was unreachable: ${reasonTexts[reason]}`
}

export function hostLossText(lost: LostWork): string {
  return `${amountText(lost)} for ${lost.site}: ${reasonTexts[lost.reason]}`
}
