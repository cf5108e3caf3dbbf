// Lists past fixes of the product, each with a cheap test that fails if the fix is reverted.
// test/outside/reverted-fixes.ts verifies that, and test/runner/reverts.test.ts checks the list.

type Area = 'overflow' | 'results' | 'software' | 'access' | 'drivers' | 'upgrades'

/** `name` is a part of the test's name that appears literally in its file. */
type Row = readonly [commit: string, area: Area, losesData: boolean, file: string, name: string]

const rows: readonly Row[] = [
  [
    'f31d91de5',
    'overflow',
    false,
    'cli/agent/overflow/duties',
    'leaves the spool of a later setup',
  ],
  ['b454d396a', 'overflow', false, 'node/overflow/service', 'a job with a constraint overflows'],
  ['a873ba7f6', 'overflow', false, 'cli/compat/coexist/routes', 'has no placeholder'],
  ['17db8c300', 'overflow', false, 'cli/compat/native/awaited-parents', 'may be purged'],
  ['62096c18a', 'overflow', false, 'node/scheduler/native/lsf-dependents', 'a failed listing'],
  ['58ddc5984', 'results', false, 'cli/compat/batch/append', 'only from a file of its own'],
  ['07559a8fb', 'results', false, 'node/host/lookups', 'an untraceable task has no record'],
  ['24f03d53f', 'results', true, 'cli/results/overwrites', 'keeps its inode'],
  ['3f7e9460c', 'results', true, 'cli/results/overwrites', 'made read-only'],
  ['605ee55c4', 'results', true, 'protocol/rules/jobs/redirections', 'after a stated header'],
  ['f7901634f', 'results', true, 'node/host/change-set', 'exactly the maximum of entries'],
  ['19740ae7d', 'results', true, 'node/host/kept-tasks', 'the task made unreadable'],
  ['a5f55ba66', 'results', true, 'node/scheduler/processes/outside-writes', 'changed link of'],
  ['35677313d', 'results', true, 'protocol/rules/jobs/roots', 'inherited deletions'],
  ['59b86d774', 'software', false, 'node/home/software/site-software', 'no layer leaves while'],
  ['f925071d7', 'software', false, 'node/home/software/site-software', 'inside its layer'],
  ['43ea539a6', 'software', false, 'node/host/task-environment', 'drops the module system'],
  ['45dbbca98', 'software', false, 'node/host/system/publishing', 'suspends the layer'],
  ['bb18d9d04', 'access', false, 'node/views/jobs/visibility', 'wait or return are private'],
  ['28752de03', 'access', false, 'node/api/token-verdicts', 'may report the verdict'],
  ['5f910bacd', 'access', false, 'node/home/software/module-systems', 'a misspelled entry'],
  ['472c03e3c', 'access', false, 'node/monitoring/site-health', 'shows in the next response'],
  ['993cd73ef', 'access', false, 'node/host/spool-space', 'count against the cache'],
  ['73f2129fc', 'drivers', false, 'node/scheduler/lsf/volclava', 'known while bhist fails'],
  ['e980d779e', 'drivers', false, 'node/scheduler/pbs/output', 'sums the nodes of a queue'],
  ['9c7d20ecf', 'drivers', true, 'node/scheduler/embedded/driver', 'the clock was behind'],
  ['2b48f13e2', 'drivers', false, 'node/scheduler/slurm/calls', 'obtains the predicted start'],
  ['a76ab21b7', 'upgrades', false, 'protocol/unknown-keys', 'every record of every message'],
]

export const fixes = rows.map(([commit, area, losesData, file, name]) => ({
  commit,
  area,
  losesData,
  path: `test/${file}.test.ts`,
  name,
}))
