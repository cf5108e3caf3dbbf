// Formats metrics in the classic Prometheus text format or as OpenMetrics 1.0.

import type { Metric, RegistryContentType } from '@prometheus-io/client'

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

/** @param accept the header of the request, which selects the format */
export async function exposition(
  families: readonly (Family | HistogramFamily)[],
  accept: string,
): Promise<{ readonly type: string; readonly text: string }> {
  // Loading takes 70 ms, and many sites are never scraped.
  const { Registry } = (await import('@prometheus-io/client')).default
  const registry = new Registry<RegistryContentType>()
  const isOpenMetrics = accept.includes('application/openmetrics-text')
  if (isOpenMetrics) registry.setContentType(Registry.OPENMETRICS_CONTENT_TYPE)
  for (const family of families) {
    const { help, kind: type } = family
    const name = type === 'counter' && !isOpenMetrics ? `${family.name}_total` : family.name
    const values = family.kind === 'histogram' ? histogramValues(family) : family.samples
    // The library's classes do the counting themselves, but these values have been counted already.
    const metric = { name, get: () => ({ name, help, type, values }) }
    registry.registerMetric(metric as unknown as Metric)
  }
  return { type: registry.contentType, text: await registry.metrics() }
}

function histogramValues({ name, series }: HistogramFamily): (Sample & { metricName: string })[] {
  return series.flatMap(({ labels = {}, bounds, counts, sum }) => [
    ...counts.map((value, at) => {
      const le = at < bounds.length ? boundText(bounds[at]!) : '+Inf'
      return { metricName: `${name}_bucket`, labels: { ...labels, le }, value }
    }),
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: counts.at(-1) ?? 0 },
  ])
}

/** OpenMetrics requires a decimal point in every bucket bound. */
function boundText(bound: number): string {
  return Number.isInteger(bound) ? `${bound}.0` : String(bound)
}
