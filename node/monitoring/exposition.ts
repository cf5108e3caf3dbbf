// Formats metrics in the classic Prometheus text format or as OpenMetrics 1.0.

export type Labels = Readonly<Record<string, string>>

export interface Sample {
  readonly labels?: Labels
  readonly value: number
}

export interface Family {
  /** Without the `_total` suffix, which is appended for counters. */
  readonly name: string
  readonly help: string
  readonly kind: 'gauge' | 'counter'
  readonly samples: readonly Sample[]
}

export interface HistogramFamily {
  readonly name: string
  readonly help: string
  readonly kind: 'histogram'
  readonly series: readonly {
    readonly labels?: Labels
    readonly bounds: readonly number[]
    /** Cumulative counts, one more than there are bounds. */
    readonly counts: readonly number[]
    readonly sum: number
  }[]
}

export function gauge(name: string, help: string, ...samples: readonly Sample[]): Family {
  return { name: `gridnode_${name}`, help, kind: 'gauge', samples }
}

export function counter(name: string, help: string, ...samples: readonly Sample[]): Family {
  return { name: `gridnode_${name}`, help, kind: 'counter', samples }
}

/** Returns one sample for each value of a label. */
export function by(label: string, values: Readonly<Record<string, number>>): Sample[] {
  return Object.entries(values).map(([name, value]) => ({ labels: { [label]: name }, value }))
}

export type Format = 'classic' | 'openmetrics'

export const contentTypes: Readonly<Record<Format, string>> = {
  classic: 'text/plain; version=0.0.4; charset=utf-8',
  openmetrics: 'application/openmetrics-text; version=1.0.0; charset=utf-8',
}

const units = ['seconds', 'bytes', 'ratio', 'credits']

export function exposition(
  families: readonly (Family | HistogramFamily)[],
  format: Format,
): string {
  const lines: string[] = []
  for (const family of families) {
    const { name, help, kind } = family
    const titled = kind === 'counter' && format === 'classic' ? `${name}_total` : name
    lines.push(`# HELP ${titled} ${escaped(help)}`, `# TYPE ${titled} ${kind}`)
    const unit = units.find((one) => name.endsWith(`_${one}`))
    if (unit !== undefined && format === 'openmetrics') lines.push(`# UNIT ${name} ${unit}`)
    if (family.kind === 'histogram') lines.push(...histogramLines(family))
    else {
      const written = family.kind === 'counter' ? `${name}_total` : name
      for (const { labels = {}, value } of family.samples) {
        lines.push(`${written}${labelText(labels)} ${numberText(value)}`)
      }
    }
  }
  if (format === 'openmetrics') lines.push('# EOF')
  return `${lines.join('\n')}\n`
}

function histogramLines({ name, series }: HistogramFamily): string[] {
  return series.flatMap(({ labels = {}, bounds, counts, sum }) => [
    ...counts.map((count, at) => {
      const le = at < bounds.length ? boundText(bounds[at]!) : '+Inf'
      return `${name}_bucket${labelText({ ...labels, le })} ${count}`
    }),
    `${name}_sum${labelText(labels)} ${numberText(sum)}`,
    `${name}_count${labelText(labels)} ${counts.at(-1) ?? 0}`,
  ])
}

/** OpenMetrics requires a decimal point in every bucket bound. */
function boundText(bound: number): string {
  return Number.isInteger(bound) ? `${bound}.0` : String(bound)
}

function labelText(labels: Labels): string {
  const all = Object.entries(labels).map(
    ([name, value]) => `${name}="${escaped(value).replaceAll('"', '\\"')}"`,
  )
  return all.length === 0 ? '' : `{${all.join(',')}}`
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
}

function numberText(value: number): string {
  return Number.isFinite(value) ? String(value) : value > 0 ? '+Inf' : value < 0 ? '-Inf' : 'NaN'
}
