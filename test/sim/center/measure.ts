// The result of a scenario: measured values, each beside its goal or its peer.

import type { Figure } from '../../bench/results.ts'

export interface Measure {
  readonly name: string
  readonly value: number
  readonly unit: string
  /** The run reached a limit, so that the true value is at least this. */
  readonly isLowerBound?: boolean
  readonly peer?: { readonly name: string; readonly value: number }
  /** The least and the greatest value of several seeds. */
  readonly range?: readonly [number, number]
  /** Set if more is better. */
  readonly isRate?: true
}

export function goal(value: number): NonNullable<Measure['peer']> {
  return { name: 'goal', value }
}

/** Each run has the same measures, in the same order. */
export function averaged(runs: readonly (readonly Measure[])[]): Measure[] {
  const mean = (values: number[]): number => values.reduce((a, b) => a + b) / values.length
  return runs[0]!.map((first, at) => {
    const all = runs.map((measures) => measures[at]!)
    const values = all.map(({ value }) => value)
    const peer = first.peer && { ...first.peer, value: mean(all.map((one) => one.peer!.value)) }
    return {
      ...first,
      value: mean(values),
      range: [Math.min(...values), Math.max(...values)],
      isLowerBound: all.some(({ isLowerBound }) => isLowerBound),
      ...(peer && { peer }),
    }
  })
}

export function valueText({ value, unit, isLowerBound, range }: Omit<Measure, 'name'>): string {
  const text = `${isLowerBound ? '>= ' : ''}${numberText(value)} ${unit}`.trimEnd()
  return range && range[0] < range[1] ? `${text} (${range.map(numberText).join(' to ')})` : text
}

function numberText(value: number): string {
  const digits = Number.isInteger(value) || value >= 100 ? 0 : value >= 10 ? 1 : 2
  return value.toLocaleString('en-US', {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  })
}

export function figureOf(measure: Measure): Figure {
  const { name, value, unit, peer, isRate, isLowerBound } = measure
  const ours = valueText(measure)
  if (!peer) return { name, ours, peerName: '', peer: '', ratio: '' }
  const ratio = value === peer.value ? 1 : isRate ? value / peer.value : peer.value / value
  return {
    name,
    ours,
    peerName: peer.name,
    peer: valueText({ value: peer.value, unit }),
    ratio: Number.isFinite(ratio) ? `${isLowerBound ? '<= ' : ''}${ratio.toFixed(2)}` : '',
  }
}
