// Formats transfers and staging progress for the commands and the web console.

import { formatBytes, formatDuration } from '../../../base/units.ts'

/** Formats the column TO MOVE: `0`, or `3.1 GiB, 40s`. */
export function toMoveText({
  transferBytes = 0,
  transferSeconds = 0,
}: {
  readonly transferBytes?: number
  readonly transferSeconds?: number
}): string {
  if (transferBytes === 0) return '0'
  const time = transferSeconds === 0 ? '' : `, ${formatDuration(transferSeconds)}`
  return `${formatBytes(transferBytes)}${time}`
}

/** Formats progress such as `fetching 1.2 of 3.1 GiB`. */
export function stagingText({
  bytesDone,
  bytesTotal,
  unpacking,
  throttled,
}: {
  readonly bytesDone: number
  readonly bytesTotal: number
  readonly unpacking?: true
  readonly throttled?: true
}): string {
  const fetching = `fetching ${amountText({ bytesDone, bytesTotal })}`
  const parts = bytesDone < bytesTotal ? [fetching] : []
  if (throttled) parts.push("waiting for a server's rate limit")
  return [...parts, ...(unpacking ? ['unpacking software'] : [])].join(', ')
}

/** Formats progress such as `1.2 of 3.1 GiB, 40s left`. */
export function amountText({
  bytesDone,
  bytesTotal,
  secondsLeft,
}: {
  readonly bytesDone: number
  readonly bytesTotal: number
  readonly secondsLeft?: number
}): string {
  const [done, total] = [formatBytes(bytesDone), formatBytes(bytesTotal)]
  const [number, unit] = done.split(' ')
  const time = secondsLeft === undefined ? '' : `, ${formatDuration(secondsLeft)} left`
  return `${total.endsWith(` ${unit}`) ? number : done} of ${total}${time}`
}
