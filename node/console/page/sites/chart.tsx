// A line chart over time, drawn by uPlot. Lines differ by dash pattern, not only by color.

import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import { fullDate, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { withGaps, type ChartLine } from './market-rows.ts'

interface ChartProps {
  readonly title: string
  readonly lines: readonly ChartLine[]
  /** Minimum upper bound of the value axis. */
  readonly most?: number
  readonly span: Readonly<Record<'fromMs' | 'untilMs' | 'stepMs', number>> & {
    /** Minimum interval between the ticks of the time axis. */
    readonly tickMsMin?: number
  }
  /** Times to mark on the time axis. */
  readonly marks?: readonly number[]
  readonly text: (value: number) => string
}

/** One dash pattern for each line color in the style sheet. */
const dashes = [[], [9, 4], [2, 5], [12, 4, 2, 4], [5, 5], [1, 7]]
const height = 190
const font = '12px system-ui, sans-serif'
/** A canvas keeps its colors, so it is drawn again when one of these changes. */
const media = ['print', '(prefers-color-scheme: dark)', '(prefers-contrast)', '(forced-colors)']

export function Chart(props: ChartProps): Rendered {
  const { title, lines } = props
  const figure = useRef<HTMLDivElement>(null)
  useEffect(() => draw(figure.current!, props), [props])
  return (
    <div class="chart" ref={figure}>
      <div role="img" aria-label={`${title}; the table below contains the same data`} />
      <ul>
        {lines.map(({ name }, at) => (
          <li>
            <svg class={`c${at}`} width="28" height="8" aria-hidden="true">
              <path d="M1 4h26" stroke-dasharray={dashes[at]?.join(' ')} />
            </svg>
            {plain(name)}
          </li>
        ))}
      </ul>
    </div>
  )
}

/** Returns the function that removes the plot. */
function draw(figure: HTMLElement, props: ChartProps): () => void {
  const { lines, span } = props
  const target = figure.firstElementChild as HTMLElement
  const size = () => ({ width: target.clientWidth, height })
  const data = uPlot.join(lines.map(({ points }) => withGaps(points, span.stepMs)))
  const plot = new uPlot({ ...size(), ...optionsOf(figure, props) }, data, target)
  const redraw = (): void => plot.batch(() => plot.setSize(size()))
  const [resized, themed] = [new ResizeObserver(redraw), new MutationObserver(redraw)]
  resized.observe(target)
  themed.observe(document.documentElement, { attributeFilter: ['data-colours'] })
  const queries = media.map((query) => matchMedia(query))
  for (const query of queries) query.addEventListener('change', redraw)
  return () => {
    for (const query of queries) query.removeEventListener('change', redraw)
    for (const observer of [resized, themed]) observer.disconnect()
    plot.destroy()
  }
}

function optionsOf(
  figure: HTMLElement,
  { lines, most = 0, span, marks = [], text }: ChartProps,
): Omit<uPlot.Options, 'width' | 'height'> {
  const styleOf = (selector: string) => getComputedStyle(figure.querySelector(selector)!)
  const rule = { stroke: () => styleOf('div').borderColor, width: 1 }
  const axis = { font, stroke: () => styleOf('div').color, grid: rule, ticks: { ...rule, size: 5 } }
  const spanMs = span.untilMs - span.fromMs
  return {
    ms: 1,
    padding: [12, 20, 0, 0],
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { range: [span.fromMs, span.untilMs] },
      y: {
        range: (_, min, max) =>
          uPlot.rangeNum(Math.min(0, min), Math.max(most, max) || 1, { min: {}, max: {} }),
      },
    },
    axes: [
      {
        ...axis,
        size: 28,
        grid: { show: false },
        space: (_, _axis, _min, _max, width) =>
          Math.max(70, (0.9 * width * (span.tickMsMin ?? 0)) / spanMs),
        values: (_, ticks) => ticks.map((epochMs) => tickText(epochMs, spanMs)),
      },
      { ...axis, space: 40, values: (_, ticks) => ticks.map(text) },
    ],
    series: [
      {},
      ...lines.map((_, at): uPlot.Series => {
        const stroke = (): string => styleOf(`.c${at}`).color
        const dash = dashes[at]?.map((length) => length * devicePixelRatio) ?? []
        const points = { show: false, filter: isolatedPoints, fill: stroke, size: 4 }
        return { stroke, dash, points, width: 2, cap: 'round' }
      }),
    ],
    hooks: {
      draw: [
        (plot) => {
          const { ctx, bbox } = plot
          Object.assign(ctx, { fillStyle: styleOf('ul').color, textAlign: 'center' })
          ctx.textBaseline = 'alphabetic'
          for (const epochMs of marks.filter((one) => one >= span.fromMs))
            ctx.fillText('▲', plot.valToPos(epochMs, 'x', true), bbox.top + bbox.height)
        },
      ],
    },
  }
}

/** A sample between two gaps is part of no line, so it is drawn as a dot. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const own = [...data[series]!.entries()].filter(([, value]) => value !== undefined)
  const isSample = (at: number): boolean => typeof own[at]?.[1] === 'number'
  return own.flatMap(([index], at) =>
    isSample(at) && !isSample(at - 1) && !isSample(at + 1) ? index : [],
  )
}

const monthsFromMs = 20 * 86_400_000

/** Formats a tick: `Mon 21` at midnight, `06:00` otherwise, and `12-21` for long ranges. */
function tickText(epochMs: number, spanMs: number): string {
  const date = fullDate(epochMs)
  if (date.slice(11, 16) !== '00:00') return date.slice(11, 16)
  if (spanMs > monthsFromMs) return date.slice(5, 10)
  const at = new Date(epochMs)
  return `${at.toDateString().slice(0, 3)} ${at.getDate()}`
}
