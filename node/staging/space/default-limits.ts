// [SPACE-1] Derives the limits that are "auto" from the space of the site.

const gibibyte = 2 ** 30
/** The defaults of the keys. On a smaller disk, the reserve is the limit. */
export const spoolBytesMin = 20 * gibibyte
const shareBytesMin = 4 * gibibyte
/** Files that a job only might read are not worth a longer transfer. */
const shareBytesMax = 32 * gibibyte

interface Configured {
  readonly spoolBytesMax: number | undefined
  readonly shareBytesMax: number | undefined
}

/** @param spoolBytes the current limit of the chunk store */
export function shareLimits(
  configured: Configured,
  spoolBytes: number,
): { spoolBytesMax: number; shareBytesMax: number; namedBytesMax?: number } {
  const part = configured.spoolBytesMax === undefined ? roundedDown(spoolBytes / 20) : 0
  return {
    spoolBytesMax: spoolBytes,
    shareBytesMax:
      configured.shareBytesMax ?? Math.min(shareBytesMax, Math.max(shareBytesMin, part)),
    ...(configured.shareBytesMax === undefined && { namedBytesMax: spoolBytes }),
  }
}

/**
 * Returns the limit for the results of one task. Of a configured spool it may fill half, so that the
 * results of two can always be collected concurrently.
 */
export function resultBytesMax(
  { spoolBytesMax }: Pick<Configured, 'spoolBytesMax'>,
  availableBytes = 0,
): number {
  return spoolBytesMax === undefined
    ? Math.max(spoolBytesMin / 2, roundedDown(availableBytes))
    : Math.floor(spoolBytesMax / 2)
}

/** Keeps five binary digits, because a site publishes an offer whenever one of its limits changes. */
export function roundedDown(bytes: number): number {
  const step = 2 ** Math.max(0, Math.floor(Math.log2(bytes)) - 4)
  return Math.floor(bytes / step) * step
}
