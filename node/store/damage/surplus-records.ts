// Deletes the resident records that the defect of LevelDB (../database.ts) has brought back.
//
// Invariant: records are deleted only if no others would give the count and the sum of the last mark.

import { archiveKey } from '../../../protocol/base/archive.ts'
import { readHot, readMarks, sumModulus } from '../commit-marks.ts'
import { openUnchecked } from '../database.ts'
import { innerKey, namespaceOf, storedKey } from '../keyspace.ts'
import { checksumOf } from '../sealed-record.ts'

type Checked = readonly [key: string, check: number]

/** Returns the stored keys of the deleted records. */
export async function deleteSurplus(directory: string): Promise<string[]> {
  await using database = await openUnchecked(directory)
  const { mark } = await readMarks(database, directory)
  const [archived, others]: [Checked[], Checked[]] = [[], []]
  await readHot(database, (table, key, value) => {
    const twin = storedKey(namespaceOf('archive'), archiveKey(table, innerKey(key)))
    const group = database.getSync(twin) === undefined ? others : archived
    group.push([key, checksumOf(value)])
  })
  // No record is both resident and archived, so these need no search.
  const sum = others.reduce((total, [, check]) => (total + check) % sumModulus, 0)
  const found = onlySubset(others, others.length - mark.count, sum - mark.sum)
  const keys = found ? [...archived.map(([key]) => key), ...found] : []
  await database.batch(
    keys.map((key) => ({ type: 'del', key })),
    { sync: true },
  )
  return keys
}

/** Three or more checksums of 32 bits could give any sum. */
function onlySubset(all: readonly Checked[], size: number, sum: number): string[] | undefined {
  const byCheck = Map.groupBy(all, ([, check]) => check)
  const keysWith = (check: number): string[] => byCheck.get(check)?.map(([key]) => key) ?? []
  const pairs = (): string[][] =>
    all.flatMap(([key, check]) =>
      keysWith(sum - check).flatMap((other) => (key < other ? [[key, other]] : [])),
    )
  if (size === 0) return sum === 0 ? [] : undefined
  const found = size === 1 ? keysWith(sum).map((key) => [key]) : size === 2 ? pairs() : []
  return found.length === 1 ? found[0] : undefined
}
