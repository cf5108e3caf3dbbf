// Lays out the federation map, with the local site in the center, or at the top on a narrow screen.
// Coordinates are in pixels, so that text is not scaled.

/** The data that the map shows for another site. Amounts are in microcredits. */
export interface MapSite {
  readonly site: string
  /** Paid in the last 30 days, in both directions. */
  readonly traded: bigint
  /** Positive if the other site owes this site. */
  readonly balance: bigint
  readonly isLinked: boolean
}

export interface MapNode<Row> {
  readonly row: Row
  /** Start of the label, or its end on the left side. */
  readonly x: number
  readonly y: number
  readonly side: 'left' | 'right'
  readonly line: string
  readonly width: number
  /** Arrow that points to the creditor; '' if the balance is zero. */
  readonly arrow: string
}

interface FederationMap<Row> {
  readonly width: number
  readonly height: number
  /** The frame around the local site's name. */
  readonly own: {
    readonly x: number
    readonly y: number
    readonly width: number
    readonly height: number
  }
  readonly places: readonly MapNode<Row>[]
  /** Number and position of the sites that are omitted for lack of space. */
  readonly others: { readonly count: number; readonly x: number; readonly y: number } | undefined
}

const sitesMax = 24
const rowHeight = 48
const ownHeight = 32
const [wide, narrow] = [900, 328] as const
const [thinnest, thickest] = [1.5, 12] as const
const arrow = { long: 9, half: 5 } as const
/** Upper estimate of the average character width. */
const letterWidth = 8
/** Longer names are truncated on the map. The table shows them in full. */
export const nameMax = 30

/**
 * Returns the sites with the largest trade volume, sorted by name so that their positions are
 * stable.
 */
function largest<Row extends MapSite>(rows: readonly Row[]): readonly Row[] {
  const owed = ({ balance }: Row): bigint => (balance < 0n ? -balance : balance)
  const by = (a: bigint, b: bigint): number => (a === b ? 0 : a > b ? -1 : 1)
  return rows
    .toSorted(
      (a, b) => by(a.traded, b.traded) || by(owed(a), owed(b)) || (a.site < b.site ? -1 : 1),
    )
    .slice(0, sitesMax)
    .toSorted((a, b) => (a.site < b.site ? -1 : 1))
}

export function federationMap<Row extends MapSite>(
  ownName: string,
  rows: readonly Row[],
  isNarrow: boolean,
): FederationMap<Row> {
  const shown = largest(rows)
  const more = rows.length - shown.length
  const maxTraded = shown.reduce((sum, { traded }) => (traded > sum ? traded : sum), 0n)
  const all = shown.length + (more > 0 ? 1 : 0)
  const left = isNarrow ? 0 : Math.floor(all / 2)
  const height = isNarrow ? rowHeight * (all + 1) : rowHeight * Math.max(2, all - left)
  const ownWidth = Math.min(ownName.length, nameMax) * letterWidth + 24
  const start = { x: isNarrow ? 16 : wide / 2, y: isNarrow ? rowHeight / 2 : height / 2 }
  const positionAt = (at: number): Pick<MapNode<Row>, 'x' | 'y' | 'side'> => {
    if (isNarrow) return { x: 72, y: rowHeight * (at + 1.5), side: 'right' }
    const side = at < left ? 'left' : 'right'
    const [count, row] = side === 'left' ? [left, at] : [all - left, at - left]
    return {
      x: side === 'left' ? 260 : wide - 260,
      side,
      y: height / 2 + (row - (count - 1) / 2) * rowHeight,
    }
  }
  const places = shown.map((row, at): MapNode<Row> => {
    const place = positionAt(at)
    const { x, y, side } = place
    const out = side === 'left' ? -1 : 1
    const end = x - out * 10
    const begin = start.x + (out * ownWidth) / 2
    const half = (begin + end) / 2
    const width =
      maxTraded === 0n
        ? thinnest
        : thinnest + ((thickest - thinnest) * Number((row.traded * 1_000n) / maxTraded)) / 1_000
    const points = row.balance === 0n ? 0 : row.balance < 0n ? out : -out
    return {
      row,
      ...place,
      width,
      line: isNarrow
        ? `M${start.x} ${start.y + ownHeight / 2}V${y - 16}` +
          `Q${start.x} ${y} ${start.x + 16} ${y}H${end}`
        : `M${begin} ${start.y}C${half} ${start.y} ${half} ${y} ${end - out * 24} ${y}H${end}`,
      arrow: arrowAt(end - out * 12, y, points),
    }
  })
  return {
    width: isNarrow ? narrow : wide,
    height,
    places,
    own: {
      x: isNarrow ? 1 : start.x - ownWidth / 2,
      y: start.y - ownHeight / 2,
      width: ownWidth,
      height: ownHeight,
    },
    others: more > 0 ? { count: more, ...positionAt(all - 1) } : undefined,
  }
}

/** @param to 1 for right, -1 for left, 0 for no arrow */
function arrowAt(x: number, y: number, to: number): string {
  return to === 0
    ? ''
    : `M${x - (to * arrow.long) / 2} ${y - arrow.half}v${2 * arrow.half}l${to * arrow.long} ${-arrow.half}z`
}
