// A sparkline of one metric, without axes. Its tooltip gives the minimum and maximum.

import type { Rendered } from '../shared/html.ts'
import { height, pathOf, width } from './line-path.ts'

export function Spark<Point extends { readonly epochMs: number }>({
  points,
  stepMs,
  value,
  text,
  title,
}: {
  points: readonly Point[]
  stepMs: number
  title: string
  value: (point: Point) => number
  text: (point: Point) => string
}): Rendered {
  const newest = points.at(-1)
  if (!newest || points.length < 2) return <span />
  const [min, max] = boundsOf(points, value)
  const label = `${title}: min ${text(min)}, max ${text(max)}`
  return (
    <svg
      class="spark"
      viewBox={`0 0 ${width} ${height}`}
      preserveAspectRatio="none"
      role="img"
      aria-label={label}
    >
      <title>{label}</title>
      <path
        d={pathOf(points, {
          fromMs: points[0]!.epochMs,
          untilMs: newest.epochMs,
          stepMs,
          most: value(max),
          value,
        })}
      />
    </svg>
  )
}

function boundsOf<Point>(
  points: readonly Point[],
  value: (point: Point) => number,
): readonly [least: Point, most: Point] {
  const ordered = points.toSorted((a, b) => value(a) - value(b))
  return [ordered[0]!, ordered.at(-1)!]
}
