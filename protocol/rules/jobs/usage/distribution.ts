// Computes the median and maximum of many measurements in bounded space. Values with the same three
// leading digits share a bucket, so the maximum is exact and the median is at most 1% too high.

export interface Distribution {
  /** The number of measured tasks. */
  readonly tasks: number
  readonly median: number
  readonly max: number
}

export type Histogram = Map<number, { count: number; max: number }>

export function addToHistogram(histogram: Histogram, value: number): void {
  let width = 1
  while (value >= width * 1_000) width *= 10
  const key = value - (value % width)
  const { count = 0, max = 0 } = histogram.get(key) ?? {}
  histogram.set(key, { count: count + 1, max: Math.max(max, value) })
}

/** The median of an even number of values is the lower of the middle two. */
export function distributionOf(histogram: Histogram): Distribution | undefined {
  const buckets = [...histogram.values()].sort((a, b) => a.max - b.max)
  const tasks = buckets.reduce((sum, { count }) => sum + count, 0)
  let seen = 0
  const middle = buckets.find(({ count }) => 2 * (seen += count) >= tasks)
  return middle && { tasks, median: middle.max, max: buckets.at(-1)!.max }
}
