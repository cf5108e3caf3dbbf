// Computes the geometry of a line chart: lines, axes and line labels. Coordinates are in pixels, so
// that text is not scaled.

import { dayMs, minuteMs } from '../../../../protocol/base/units.ts'

export interface ChartPoint {
  readonly epochMs: number
  readonly value: number
}

export interface ChartLine {
  readonly name: string
  readonly points: readonly ChartPoint[]
}

interface ChartShape {
  readonly width: number
  readonly height: number
  /** Bounds of the plot area. */
  readonly left: number
  readonly right: number
  readonly bottom: number
  readonly lines: readonly {
    readonly name: string
    readonly path: string
    /** Vertical position of the line's label. */
    readonly y: number
  }[]
  readonly values: readonly { readonly value: number; readonly y: number }[]
  readonly moments: readonly { readonly epochMs: number; readonly x: number }[]
  xOf(epochMs: number): number
}

const [wide, narrow] = [
  { width: 1_088, height: 190, left: 44, end: 190 },
  { width: 328, height: 170, left: 44, end: 126 },
] as const
const [top, foot, nameHeight] = [12, 24, 17] as const
const tickIntervalsMs = [
  ...[1, 2, 5, 10, 15, 30, 60, 120, 180].map((minutes) => minutes * minuteMs),
  ...[0.25, 0.5, 1, 2, 7, 14, 30].map((days) => days * dayMs),
]
const timesMax = { wide: 8, narrow: 3 } as const

export function chartShape({
  lines,
  most,
  fromMs,
  untilMs,
  stepMs,
  isNarrow,
  offsetMs,
  letters,
  tickMsMin = 0,
}: {
  readonly lines: readonly ChartLine[]
  /** Minimum upper bound of the value axis. */
  readonly most: number
  readonly fromMs: number
  readonly untilMs: number
  readonly stepMs: number
  readonly isNarrow: boolean
  /** Offset of local time from UTC. */
  readonly offsetMs: number
  /** Length of the longest line label. */
  readonly letters: number
  /** Minimum interval between the ticks of the time axis. */
  readonly tickMsMin?: number
}): ChartShape {
  const { width, height, left, end } = isNarrow ? narrow : wide
  const [right, bottom] = [width - Math.min(end, 40 + 9 * letters), height - foot]
  const all = lines.flatMap(({ points }) => points.map(({ value }) => value))
  const largest = roundUp(Math.max(most, ...all, -Math.min(0, ...all) / 5))
  const lowest = Math.min(0, ...all)
  // The label of a negative bound needs space below that of zero.
  const least = lowest < 0 ? -roundUp(Math.max(-lowest, largest / 5)) : 0
  const xOf = (epochMs: number): number =>
    tenth(
      Math.min(
        right,
        Math.max(
          left,
          left + ((epochMs - fromMs) / Math.max(1, untilMs - fromMs)) * (right - left),
        ),
      ),
    )
  const yOf = (value: number): number =>
    tenth(bottom - ((value - least) / (largest - least)) * (bottom - top))
  const ends = spreadLabels(
    lines.map(({ points }) => yOf(points.at(-1)?.value ?? 0)),
    {
      least: top,
      most: bottom,
    },
  )
  return {
    width,
    height,
    left,
    right,
    bottom,
    xOf,
    lines: lines.map(({ name, points }, at) => ({
      name,
      y: ends[at]!,
      path: linePath(points, { stepMs, xOf, yOf }),
    })),
    values: (least < 0 ? [least, 0, largest] : [0, largest / 2, largest]).map((value) => ({
      value,
      y: yOf(value),
    })),
    moments: timesOf(fromMs, untilMs, {
      offsetMs,
      tickMsMin,
      most: timesMax[isNarrow ? 'narrow' : 'wide'],
    }).map((epochMs) => ({ epochMs, x: xOf(epochMs) })),
  }
}

const tenth = (value: number): number => Math.round(value * 10) / 10

/** Rounds up to an axis maximum whose half is also a round number. */
export function roundUp(value: number): number {
  if (value <= 0) return 1
  const unit = 10 ** Math.floor(Math.log10(value))
  return [1, 2, 4, 5, 8, 10]
    .map((times) => Number((times * unit).toPrecision(2)))
    .find((one) => one >= value * 0.999_999)!
}

/** Builds an SVG path with gaps for missing samples. An isolated point is drawn as a dot. */
function linePath(
  points: readonly ChartPoint[],
  {
    stepMs,
    xOf,
    yOf,
  }: {
    readonly stepMs: number
    xOf(epochMs: number): number
    yOf(value: number): number
  },
): string {
  let before = -Infinity
  return points
    .map(({ epochMs, value }) => {
      const isNext = epochMs - before <= 2 * stepMs
      before = epochMs
      return isNext ? `L${xOf(epochMs)} ${yOf(value)}` : `M${xOf(epochMs)} ${yOf(value)}h0`
    })
    .join('')
}

/** Shortens site names to their first component if that is unique, and truncates them to fit. */
export function shortNames(names: readonly string[], lettersMax: number): readonly string[] {
  const first = names.map((name) => name.split('.')[0]!)
  const some = new Set(first).size === names.length ? first : names
  return some.map((name) =>
    name.length <= lettersMax ? name : `${name.slice(0, lettersMax - 1)}…`,
  )
}

/** Moves overlapping labels apart vertically, preserving the order of their lines. */
export function spreadLabels(
  positions: readonly number[],
  { least, most }: { readonly least: number; readonly most: number },
): readonly number[] {
  const order = positions.map((y, at) => ({ y, at })).toSorted((a, b) => a.y - b.y || a.at - b.at)
  let free = least
  for (const one of order) {
    one.y = Math.max(one.y, free)
    free = one.y + nameHeight
  }
  let limit = most
  for (const one of order.toReversed()) {
    one.y = Math.min(one.y, limit)
    limit = one.y - nameHeight
  }
  return order.toSorted((a, b) => a.at - b.at).map(({ y }) => y)
}

/** Returns evenly spaced axis ticks in local time, at fractions or multiples of a day. */
function timesOf(
  fromMs: number,
  untilMs: number,
  {
    offsetMs,
    tickMsMin,
    most,
  }: {
    readonly offsetMs: number
    readonly tickMsMin: number
    readonly most: number
  },
): readonly number[] {
  const eachMs =
    tickIntervalsMs.find((one) => one >= tickMsMin && (untilMs - fromMs) / one <= most) ??
    30 * dayMs
  const unitMs = Math.min(dayMs, eachMs)
  const last = Math.floor((untilMs + offsetMs) / unitMs) * unitMs - offsetMs
  return Array.from(
    { length: Math.floor((last - fromMs) / eachMs) + 1 },
    (_, at) => last - at * eachMs,
  ).toReversed()
}
