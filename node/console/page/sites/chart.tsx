// A line chart over time. Lines differ by dash pattern and label, not only by color.

import { useEffect, useState } from 'preact/hooks'
import { fullDate } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { chartShape, shortNames, type ChartLine } from './chart-layout.ts'

/** One dash pattern for each line color in the style sheet. */
export const dashes = ['', '9 4', '2 5', '12 4 2 4', '5 5', '1 7'] as const
const narrowScreen = matchMedia('(max-width: 46rem)')
const lettersMax = { wide: 19, narrow: 11 } as const

export function useNarrow(): boolean {
  const [isNarrow, setNarrow] = useState(narrowScreen.matches)
  useEffect(() => {
    const update = (): void => setNarrow(narrowScreen.matches)
    // The width may have changed since the first render.
    update()
    narrowScreen.addEventListener('change', update)
    return () => narrowScreen.removeEventListener('change', update)
  }, [])
  return isNarrow
}

export function Chart({
  title,
  lines,
  most = 0,
  span,
  marks = [],
  text,
  beside = lines.map(({ name }) => name),
}: {
  title: string
  lines: readonly ChartLine[]
  /** Minimum upper bound of the value axis. */
  most?: number
  span: Readonly<Record<'fromMs' | 'untilMs' | 'stepMs', number>> & { readonly tickMsMin?: number }
  /** Times to mark on the time axis. */
  marks?: readonly number[]
  text: (value: number) => string
  /** Labels to reserve space for, so that stacked charts have the same width. */
  beside?: readonly string[]
}): Rendered {
  const isNarrow = useNarrow()
  const offsetMs = -new Date(span.untilMs).getTimezoneOffset() * 60_000
  const lettersOf = lettersMax[isNarrow ? 'narrow' : 'wide']
  const letters = Math.max(...shortNames(beside, lettersOf).map((name) => name.length))
  const shape = chartShape({ lines, most, ...span, isNarrow, offsetMs, letters })
  const { width, height, left, right, bottom } = shape
  const names = shortNames(
    lines.map(({ name }) => name),
    lettersOf,
  )
  return (
    <svg
      class="chart"
      viewBox={`0 0 ${width} ${height}`}
      role="img"
      aria-label={`${title}; the table below contains the same data`}
    >
      {shape.values.map(({ value, y }) => (
        <>
          <path class="scale" d={`M${left} ${y}H${right}`} />
          <text x={left - 6} y={y + 4} text-anchor="end">
            {text(value)}
          </text>
        </>
      ))}
      {shape.moments.map(({ epochMs, x }) => (
        <>
          <path class="scale" d={`M${x} ${bottom}v5`} />
          <text x={x} y={bottom + 19} text-anchor="middle">
            {dayText(epochMs, span)}
          </text>
        </>
      ))}
      {marks.map((epochMs) => (
        <path class="mark" d={`M${shape.xOf(epochMs)} ${bottom - 9}l5 9h-10z`} />
      ))}
      {shape.lines.map(({ path, y }, at) => (
        <>
          <path class={`line c${at}`} d={path} stroke-dasharray={dashes[at]} />
          <path class={`line c${at}`} d={`M${right + 8} ${y}h22`} stroke-dasharray={dashes[at]} />
          <text class="name" x={right + 36} y={y + 4}>
            {names[at]}
          </text>
        </>
      ))}
    </svg>
  )
}

const weekdays = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat'] as const
const monthsFromMs = 20 * 86_400_000

/** Formats a tick: `Mon 21` at midnight, `06:00` otherwise, and `12-21` for long ranges. */
function dayText(
  epochMs: number,
  { fromMs, untilMs }: { readonly fromMs: number; readonly untilMs: number },
): string {
  const at = new Date(epochMs)
  const date = fullDate(epochMs)
  if (at.getHours() !== 0 || at.getMinutes() !== 0) return date.slice(11, 16)
  return untilMs - fromMs > monthsFromMs
    ? date.slice(5, 10)
    : `${weekdays[at.getDay()]} ${at.getDate()}`
}
