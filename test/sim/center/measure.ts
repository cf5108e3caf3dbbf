// The result of a scenario: measured values, each beside its goal or its peer.

import type { Figure } from '../../bench/results.ts'

export interface Measure {
  readonly name: string
  readonly value: number
  readonly unit: string
  /** The run reached a limit, so that the true value is at least this. */
  readonly isLowerBound?: boolean
  readonly peer?: { readonly name: string; readonly value: number }
  /** Set if more is better. */
  readonly isRate?: true
}

export function goal(value: number): NonNullable<Measure['peer']> {
  return { name: 'goal', value }
}

export function valueText({ value, unit, isLowerBound }: Omit<Measure, 'name'>): string {
  const digits = Number.isInteger(value) || value >= 100 ? 0 : value >= 10 ? 1 : 2
  const number = value.toLocaleString('en-US', {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  })
  return `${isLowerBound ? '>= ' : ''}${number} ${unit}`.trimEnd()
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
