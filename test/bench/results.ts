// Measures and prints benchmark results: repeated rounds, medians, and ratios against a named
// baseline or the physical limit measured in the same run. On a shared machine, only ratios are
// meaningful.

/** Returns the wall-clock duration of `work` in seconds. */
export async function seconds(work: () => Promise<void> | void): Promise<number> {
  const begin = process.hrtime.bigint()
  await work()
  return Number(process.hrtime.bigint() - begin) / 1e9
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = sorted.length >> 1
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
}

export interface Pair {
  readonly ours: number
  readonly peer: number
}

/**
 * Alternates between gridnode and the baseline (A B A B …), so that changes in machine load affect
 * both.
 */
export async function paired(
  rounds: number,
  ours: () => Promise<number>,
  peer: () => Promise<number>,
): Promise<Pair[]> {
  const pairs: Pair[] = []
  for (let round = 0; round < rounds; round++) {
    pairs.push({ ours: await ours(), peer: await peer() })
  }
  return pairs
}

export interface Figure {
  readonly name: string
  readonly ours: string
  readonly peerName: string
  readonly peer: string
  /** Above 1 gridnode is faster; below 1 the baseline is. */
  readonly ratio: string
}

/** For rates (higher is better): gridnode's rate divided by the baseline's, in each round. */
export function rateFigure(
  name: string,
  peerName: string,
  unit: string,
  pairs: readonly Pair[],
): Figure {
  return figure(
    name,
    peerName,
    pairs,
    (value) => `${grouped(value)} ${unit}`,
    pairs.map(({ ours, peer }) => ours / peer),
  )
}

/** For times (lower is better): the baseline's time divided by gridnode's, in each round. */
export function timeFigure(name: string, peerName: string, pairs: readonly Pair[]): Figure {
  return figure(
    name,
    peerName,
    pairs,
    (value) => `${(value * 1000).toFixed(value < 0.02 ? 1 : 0)} ms`,
    pairs.map(({ ours, peer }) => peer / ours),
  )
}

function figure(
  name: string,
  peerName: string,
  pairs: readonly Pair[],
  text: (value: number) => string,
  ratios: readonly number[],
): Figure {
  const low = Math.min(...ratios).toFixed(2)
  const high = Math.max(...ratios).toFixed(2)
  return {
    name,
    ours: text(median(pairs.map(({ ours }) => ours))),
    peerName,
    peer: text(median(pairs.map(({ peer }) => peer))),
    ratio: `${median(ratios).toFixed(2)} (${low}-${high})`,
  }
}

function grouped(value: number): string {
  return Math.round(value)
    .toString()
    .replace(/\B(?=(\d{3})+$)/g, ',')
}

export function printFigures(figures: readonly Figure[]): void {
  printRows([
    ['benchmark', 'gridnode', 'baseline', 'baseline result', 'ratio'],
    ...figures.map((one) => [one.name, one.ours, one.peerName, one.peer, one.ratio]),
  ])
}

/** Prints a table whose first row is its header. */
export function printRows(rows: readonly (readonly string[])[]): void {
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map((row) => row[column]!.length)))
  for (const row of rows) {
    console.log(
      row
        .map((cell, column) => cell.padEnd(widths[column]!))
        .join('  ')
        .trimEnd(),
    )
  }
}
