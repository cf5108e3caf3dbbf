// Tests a task's needs beyond cores, memory and time: each refusal reason in order, at the home and
// at the host.

import {
  checkResourceCombination,
  checkResources,
  chunkMismatch,
  needsOf,
  type ResourceRequest,
  type SiteResources,
} from '../../../../protocol/rules/jobs/needs.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('resource requests against site limits')

const site: SiteResources = {
  coresTotal: 64,
  coresPerTaskMax: 16,
  memoryMibPerTaskMax: 1_024,
  nodesTotal: 4,
  gpusTotal: 2,
  abilities: ['nodes', 'chunks', 'gpus', 'licences', 'seen_at'],
  licences: [{ name: 'matlab', count: 2 }],
}
const chunk = { nodes: 2, cores: 8, memory_mib: 512, gpus: 0 }
const small: ResourceRequest = { cores: 1, memory_mib: 64 }
const wide: ResourceRequest = { cores: 16, memory_mib: 1_024, chunks: [chunk] }

function lack(job: ResourceRequest, has: SiteResources = site): string {
  const { cores, memory_mib } = job
  const outcome = checkResources({ cores, memory_mib, needs: needsOf(job) }, has)
  return outcome.ok ? 'fits' : outcome.refusal.reason
}

t('a single-node job with only cores and memory needs no special site capability', () => {
  assert.equal(needsOf(small), undefined)
  assert.equal(needsOf({ ...small, chunks: [{ ...chunk, nodes: 1 }] }), undefined)
  assert.equal(lack(small), 'fits')
})

t('[NEED-1] [NEED-2] per-node resources must fit one node, and the total must fit the site', () => {
  assert.equal(lack({ ...small, cores: 17 }), 'cores')
  assert.equal(lack({ ...small, memory_mib: 1_025 }), 'memory')
  assert.equal(lack({ ...small, cores: 17, memory_mib: 1_025 }), 'cores')
  assert.equal(lack(wide), 'fits')
  const heavy = { ...chunk, cores: 16, memory_mib: 2_048 }
  assert.equal(lack({ cores: 32, memory_mib: 4_096, chunks: [heavy] }), 'memory')
  assert.equal(lack({ cores: 80, memory_mib: 80, chunks: [{ ...chunk, nodes: 10 }] }), 'cores')
})

t('[NEED-3] a job that needs a capability the scheduler lacks is refused, even if it fits', () => {
  const none = { ...site, abilities: [] }
  for (const more of [
    { gpus: 1 },
    { licences: [{ name: 'matlab', count: 1 }] },
    { seen_at: '/home/ada' },
    { chunks: [chunk], cores: 16, memory_mib: 1_024 },
  ])
    assert.equal(lack({ ...small, ...more }, none), 'ability')
  const two = { cores: 17, memory_mib: 1_088, chunks: [chunk, { ...chunk, nodes: 1, cores: 1 }] }
  assert.equal(lack(two), 'fits')
  assert.equal(lack(two, { ...site, abilities: ['nodes'] }), 'ability')
})

t('[NEED-4] [NEED-5] [NEED-6] more nodes, GPUs or licenses than a site has are refused', () => {
  const spread = { ...chunk, nodes: 5, cores: 1 }
  assert.equal(lack({ cores: 5, memory_mib: 5, chunks: [spread] }), 'nodes')
  assert.equal(lack({ ...small, gpus: 2 }), 'fits')
  assert.equal(lack({ ...small, gpus: 3 }), 'gpus')
  assert.equal(lack({ ...small, licences: [{ name: 'matlab', count: 2 }] }), 'fits')
  assert.equal(lack({ ...small, licences: [{ name: 'matlab', count: 3 }] }), 'licences')
  assert.equal(lack({ ...small, licences: [{ name: 'idl', count: 1 }] }), 'licences')
})

t(
  "[NEED-7] a job's total cores and GPUs must equal the sum over its per-node resource chunks",
  () => {
    assert.equal(chunkMismatch(small), undefined)
    assert.equal(chunkMismatch(wide), undefined)
    assert.match(chunkMismatch({ ...wide, cores: 15 }) ?? '', 'the chunks total 16 cores')
    assert.match(chunkMismatch({ ...wide, gpus: 1 }) ?? '', 'the job requests')
  },
)

t("[NEED-8] a task's cores, memory and walltime must all fit the same queue or node type", () => {
  const largest = [
    { cores: 16, memory_mib: 512, walltime_seconds: 3_600 },
    { cores: 4, memory_mib: 1_024, walltime_seconds: 3_600 },
    { cores: 4, memory_mib: 256, walltime_seconds: 86_400 },
  ]
  const found = (
    job: ResourceRequest,
    walltime_seconds: number,
    has: Partial<SiteResources>,
  ): string => {
    const outcome = checkResourceCombination(
      { ...job, needs: needsOf(job), walltime_seconds },
      { ...site, ...has },
    )
    return outcome.ok ? 'fits' : `${outcome.refusal.reason}: ${outcome.refusal.detail}`
  }
  for (const { cores, memory_mib, walltime_seconds } of largest) {
    assert.equal(found({ cores, memory_mib }, walltime_seconds, { largest }), 'fits')
  }
  const both = { cores: 16, memory_mib: 1_024 }
  assert.equal(found(both, 60, {}), 'fits', 'one node has all the resources')
  assert.equal(found(both, 60, { largest }), 'memory: no node has both 16 cores and 1 GiB')
  assert.equal(
    found({ cores: 8, memory_mib: 64 }, 7_200, { largest }),
    'walltime: a task requests 2h, but the limit for 8 cores and 64 MiB is 1h',
  )
  assert.equal(
    found(wide, 7_200, { largest }),
    'walltime: a task requests 2h, but the limit for 8 cores and 512 MiB is 1h',
    'each chunk is checked',
  )
})
