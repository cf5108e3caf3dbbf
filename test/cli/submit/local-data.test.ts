// Tests per-task inputs, data sets, container directives and the related warnings, which need no
// server.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { resolveDraftData } from '../../../node/api/submit/draft-data.ts'
import { dataOptionsOf } from '../../../node/api/submit/job-draft.ts'
import { sourceLookups } from '../../../node/data/lookups.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { shaped } from '../../../protocol/base/shape.ts'
import { jobDocumentShape } from '../../../protocol/rules/jobs/job.ts'
import { quoteKey } from '../../../protocol/rules/market/quote-key.ts'
import { formatDirectiveError, readDirectives } from '../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../harness.ts'
import { openRig, put, sent } from '../compat/batch/submit-rig.ts'
import { dataBench, writeFiles } from './data-bench.ts'

const local = suite('submit with per-task inputs and data sets')
const uncheckedImage = 'the job is not checked for missed files, because it runs in an image\n'

const script = (...lines: readonly string[]): string => ['#!/bin/sh', ...lines, 'true\n'].join('\n')

local('[DATA-2] --each and {task} assign local files to tasks', async (ctx) => {
  const at = await dataBench(ctx)
  const run = {
    'run/b.fq': 'bb',
    'run/B.fq': 'B',
    'run/d.fq/x': 'xxx',
    'run/.h.fq': '',
    'run/ref': 'r',
  }
  writeFiles(at.cwd, {
    ...run,
    'p-0': '0',
    'p-1': '1',
    'p-2': '2222',
    'job.sh': script('#SBATCH -a 1-2'),
  })
  const each = await at.submit('--each=run/*.fq', '--in=p-{task},readonly')
  assert.equal(each.list.each, ['run/B.fq', 'run/b.fq', 'run/d.fq'])
  assert.equal(each.list.read_only, ['p-0', 'p-1', 'p-2'])
  const { tasks, data } = each.document
  assert.equal([tasks, data?.common_bytes, data?.task_bytes_max], ['0-2', 0, 7])
  const within = await at.submit('--in=run', '--each=run/*.fq')
  assert.equal([within.paths.length, within.document.data?.common_bytes], [5, 1])
  assert.equal((await at.submit(`--each=${at.cwd}/*/*/x`)).list.each, ['run/d.fq/x'])
  assert.equal((await at.submit('--each=**/x')).list.each, ['run/d.fq/x'])
  assert.equal((await at.submit('--each=run/*/')).list.each, ['run/d.fq'])
  assert.equal((await at.submit('--array=1', '--in=p-{task}=q/{task}')).paths, ['q/1'])

  const errors = {
    '--each=run/* --array=1-2': '--each and --array are mutually exclusive',
    '--each=none/*': 'nothing matches none/*',
    '--in=p-{task}': '{task} requires an array',
    '--in=p-{task} --array=0-6':
      'task 3 has no input p-3 (inputs of 3 more tasks are also missing)',
    '--in=p-{task}=p --array=0-1': 'the name must also contain {task}',
    '--out-to=s3://lab/x/': '--out-to requires --out',
    '--out-to=s3://lab/x': 'ending in /',
    '--in=ftp://data.example/x': 'expected an https://, http:// or s3:// URL',
    '--in=https://data.example/x#sha256=1': 'options follow a comma',
    '--in=data:genomes/../x': "without '..'",
    '--in=run --in=data:run': "two inputs have the name 'run'",
    '--in=p-0=.gridnode-data/list.json --in=data:x': '.gridnode-data is reserved',
  }
  for (const [options, text] of Object.entries(errors))
    assert.match(await at.error(...options.split(' ')), text)
  assert.match((await at.command('submit', '--each=p-*', 'job.sh')).err, 'mutually exclusive')
})

local(
  'a local file named like input syntax, such as data:x or p-{task}, is sent as a plain file',
  async (ctx) => {
    const at = await dataBench(ctx)
    const names = ['a,name=b', 'data:x', 'p-{task}', 'r,readonly']
    writeFiles(at.cwd, Object.fromEntries(names.map((name) => [name, name])))
    const { document, paths } = await at.submit(
      '--in=a,name=b=c',
      ...names.slice(1).map((name) => `--in=${name}`),
    )
    assert.equal([document.data, paths], [undefined, ['c', ...names.slice(1)]])
  },
)

local(
  '[DATA-3] a data set named by --in or --image is recorded in the job, and is not reported as missing',
  async (ctx) => {
    const at = await dataBench(ctx)
    const lines = [
      '#SBATCH -c 1',
      '#GRID --in data:genomes/hg38=index --image data:cvmfs/bwa/',
      'cat index/a.fa',
    ]
    writeFiles(at.cwd, { 'job.sh': script(...lines), 'index/a.fa': '' })
    const ran = await at.command('submit', 'job.sh')
    assert.equal(ran.err, `note: ${uncheckedImage}`)
    assert.match(ran.out, '1 task; data sets cvmfs and genomes')
    const { list, document } = at.received()
    assert.equal(list, {
      entries: [{ kind: 'dataset', name: 'genomes', path: 'index', subpath: 'hg38' }],
      image: { kind: 'dataset', name: 'cvmfs', subpath: 'bwa' },
    })
    const dry = JSON.parse(
      (await at.command('submit', '--dry-run', 'job.sh')).out,
    ) as typeof document
    assert.equal(dry.data, document.data)
    assert.equal((await at.command('submit', '--in=data:index', '--', 'index/a.fa')).code, 0)
  },
)

local(
  'gridnode quote sends the same inputs and data sets as gridnode submit with the same options',
  async (ctx) => {
    const at = await dataBench(ctx)
    writeFiles(at.cwd, { 'a/1': '1', 'a/2': '22', ref: 'ref' })
    const options = ['--each=a/*', '--in=ref', '--in=data:genomes']
    await at.command('quote', ...options, '--', 'true')
    const { job } = JSON.parse(
      at.node.asked.findLast(({ path }) => path === '/v1/quotes')!.text,
    ) as {
      job: unknown
    }
    const quoted = assert.accepted(shaped(jobDocumentShape, job))
    const { document } = await at.submit(...options)
    assert.equal([quoted.data, quoteKey(quoted, {})], [document.data, quoteKey(document, {})])
  },
)

local('translates the container directives of sbatch', () => {
  const imageOf = (option: string): string | undefined => {
    const read = readDirectives(script(`#SBATCH ${option}`))
    return read.ok ? read.value.options.image : formatDirectiveError(read.refusal.faults[0]!)
  }
  assert.equal(imageOf('--container-image=r.example/bio/bwa:0.7'), 'docker://r.example/bio/bwa:0.7')
  assert.equal(imageOf('--container-image=ada@r.example\\#bwa'), 'docker://r.example/bwa')
  assert.equal(imageOf('--container-image=ubuntu:24.04'), 'docker://ubuntu:24.04')
  assert.equal(imageOf('--container-image ./bwa.sqsh'), './bwa.sqsh')
  assert.equal(imageOf('--container=/images/bwa'), '/images/bwa/rootfs')
  assert.match(imageOf('--container-image=r.example#bwa')!, 'write # as \\# or /')
  assert.match(imageOf('--container-mounts=/db:/db')!, '--in')
})

local(
  "sbatch assigns --each files to tasks, and copy-back does not delete other tasks' files",
  async (ctx) => {
    const rig = await openRig(ctx)
    const job = script('#SBATCH --container-image=./x.sqsh', '#GRID --each *.fq --in data:genomes')
    const image = 'hsqs'.padEnd(96, '\0')
    put(rig, {
      'sub/a.fq': 'a',
      'sub/b.fq': 'b',
      'sub/j.sh': job,
      'sub/x.sqsh': image,
    })
    rig.env['GRIDNODE_SHARE'] = '.'
    const ran = await rig.call('slurm/sbatch', '-D', 'sub', 'sub/j.sh')
    assert.equal([ran.code, ran.err], [0, `gridnode: ${uncheckedImage}`])
    assert.equal(rig.job().body['tasks'], '0-1')
    const tree = sent(rig)
    assert.equal([tree['.gridnode-data/image'], tree['sub/x.sqsh']], [image, undefined])
    const list = JSON.parse(tree['.gridnode-data/list.json']!) as {
      each: string[]
      entries: { path: string }[]
    }
    assert.equal(list.each, ['a.fq', 'b.fq'])
    assert.equal(
      list.entries.map(({ path }) => path),
      ['sub/a.fq', 'sub/b.fq', 'sub/genomes'],
    )
    rig.left = [{ 'sub/a.fq': 'a', 'sub/a.bam': 'A' }, { 'sub/b.fq': 'b' }]
    await rig.call('slurm/squeue')
    assert.equal(readFileSync(join(rig.cwd, 'sub/a.bam'), 'utf8'), 'A')
    assert.ok(['a.fq', 'b.fq', 'x.sqsh'].every((name) => existsSync(join(rig.cwd, 'sub', name))))
  },
)

local('the web console rejects data options that only gridnode submit can resolve', async () => {
  const user = {
    user: 'ada',
    key: '98'.repeat(32),
    site: {},
    home: { site: 'a.example', scheduler: 'slurm' },
    node: undefined,
    after: ok([]),
  }
  const lookups = sourceLookups(() => ({ from: [], never: [] }))('ada')
  const lines = [
    ...['--in p-{task}', '--in x,readonly', '--each *', '--image x.sif', '--out-to s3://b/'].map(
      (option) => `#GRID ${option}`,
    ),
    '#SBATCH --container-image=./x.sqsh',
  ]
  for (const line of lines) {
    const options = dataOptionsOf({ script: `#!/bin/sh\n${line}\n`, options: [] }, user)
    const data = await resolveDraftData(lookups, options, undefined)
    assert.match(data.ok ? '' : data.refusal.text, "submit this job with 'gridnode submit'", line)
  }
})
