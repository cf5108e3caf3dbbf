// Tests the graph of permanent links: it is connected and regular, has a small diameter, and a
// site's neighbors are connected to one another.

import { areNeighbors } from '../../../../protocol/machine/links/neighbors.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('graph of permanent links between sites')

function neighboursOf(site: number, members: number): number[] {
  return Array.from({ length: members }, (_, other) => other).filter((other) =>
    areNeighbors(site, other, members),
  )
}

/**
 * Returns the hops from the first site to the farthest one reached, and the number of sites
 * reached.
 */
function walk(members: number, among: readonly number[]): { steps: number; reached: number } {
  const seen = new Set([among[0]!])
  let [edge, steps] = [[among[0]!], 0]
  for (; edge.length > 0; steps++) {
    edge = edge.flatMap((site) =>
      among.filter(
        (other) => !seen.has(other) && areNeighbors(site, other, members) && seen.add(other),
      ),
    )
  }
  return { steps: steps - 1, reached: seen.size }
}

t('[LINK-1] the neighbor relation is symmetric, and no site is its own neighbor', () => {
  for (let members = 2; members <= 40; members++) {
    for (let one = 0; one < members; one++) {
      assert.ok(!areNeighbors(one, one, members))
      for (let other = 0; other < one; other++) {
        assert.equal(areNeighbors(one, other, members), areNeighbors(other, one, members))
      }
    }
  }
})

t('[LINK-1] the graph is connected, has equal degrees, and has a logarithmic diameter', () => {
  for (const members of [2, 3, 4, 5, 7, 8, 9, 31, 64, 100, 257]) {
    const all = Array.from({ length: members }, (_, at) => at)
    const { steps, reached } = walk(members, all)
    assert.equal(reached, members)
    assert.ok(steps <= 1 + Math.log2(members), `${steps} steps among ${members}`)
    const counts = new Set(all.map((site) => neighboursOf(site, members).length))
    assert.equal(counts.size, 1)
  }
  assert.equal(neighboursOf(0, 8), [1, 2, 6, 7])
  assert.equal(
    [257, 3_000, 10_000].map((members) => neighboursOf(5, members).length),
    [14, 20, 24],
  )
})

t("[LINK-1] a site's neighbors remain connected to one another if that site is removed", () => {
  for (const members of [8, 9, 31, 64, 257, 10_000]) {
    const near = neighboursOf(0, members)
    assert.equal(walk(members, near).reached, near.length)
  }
})
