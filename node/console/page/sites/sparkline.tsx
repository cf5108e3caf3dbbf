// A small picture of one number of a history, without a scale: how it went, and its bounds in words
// for those who point at it.

import type { Shown } from '../shared/html.ts'
import { height, pathOf, width } from './line-path.ts'

export function Spark<Point extends { readonly epochMs: number }>({
  points,
  fromMs,
  stepMs,
  value,
  text,
  title,
  isFitted = false,
}: {
  points: readonly Point[]
  fromMs: number
  stepMs: number
  title: string
  /** From the least value to the most, where words beside it name both; else from 0. */
  isFitted?: boolean
  value: (point: Point) => number
  text: (point: Point) => string
}): Shown {
  const newest = points.at(-1)
  if (!newest || points.length < 2) return <span />
  const [least, most] = boundsOf(points, value)
  const words = `${title}: least ${text(least)}, most ${text(most)}`
  return (
    <svg
      class="spark"
      viewBox={`0 0 ${width} ${height}`}
      preserveAspectRatio="none"
      role="img"
      aria-label={words}
    >
      <title>{words}</title>
      <path
        d={pathOf(points, {
          fromMs,
          untilMs: newest.epochMs,
          stepMs,
          most: value(most),
          value,
          least: isFitted && value(least) < value(most) ? value(least) : 0,
        })}
      />
    </svg>
  )
}

export function boundsOf<Point>(
  points: readonly Point[],
  value: (point: Point) => number,
): readonly [least: Point, most: Point] {
  const ordered = points.toSorted((a, b) => value(a) - value(b))
  return [ordered[0]!, ordered.at(-1)!]
}
