// Tests that the space of the site limits the inputs that a job names, but not its other files.

import { truncateSync } from 'node:fs'
import type { Terminal } from '../../../../cli/base/terminal.ts'
import { localFiles } from '../../../../cli/submit/local-files.ts'
import { addDataLayer, foreignObstacle } from '../../../../cli/submit/plan/plan-layers.ts'
import { planShare } from '../../../../cli/submit/plan/plan-share.ts'
import { openPathRules } from '../../../../cli/submit/share/path-rules.ts'
import { findSoftware } from '../../../../cli/submit/software/find-software.ts'
import { handlingOf } from '../../../../protocol/handling/handling.ts'
import { layersMax } from '../../../../protocol/rules/jobs/roots.ts'
import { scanJob } from '../../../../protocol/scripts/shell/scan-job.ts'
import { assert, suite } from '../../../harness.ts'
import { shareBench } from './share-bench.ts'

const t = suite('named inputs')
const large = 'x\n'.repeat(100_000)
const limits = { shareBytesMax: 100_000, namedBytesMax: 500_000, homeAccess: 'sandbox' } as const

t('[SPACE-3] named inputs do not count toward the limit of the directory', async (ctx) => {
  const layout = { '~/job/in.bin': large, '~/job/data/a': large, '~/job/notes': '' }
  const bench = await shareBench(ctx, layout, limits)
  for (const script of ['cat in.bin data/*', 'cat in.bin; grep -r y data']) {
    const { files, err } = await bench.wrap(script)
    assert.equal(files, Object.keys(layout).toSorted())
    assert.ok(!err.includes('too large'), err)
  }
})

t('[SPACE-3] other large files stay at home, and explicit limits hold', async (ctx) => {
  const layout = { '~/job/a': large, '~/job/other': large, '~/job/third': large }
  const bench = await shareBench(ctx, layout, limits)
  assert.equal((await bench.wrap('cat a')).files, ['~/job/a'])
  assert.match((await bench.call('sbatch', '--wrap', 'cat a other third')).err, 'does not fit')
  bench.rig.env['GRIDNODE_SHARE_BYTES'] = '100KiB'
  assert.match((await bench.call('sbatch', '--wrap', 'cat a')).err, 'does not fit')
})

t('[SPACE-3] code, configuration, variables and prefixes name inputs too', async (ctx) => {
  const layout = {
    '@/data/set/a': large,
    '@/data/set/token': `hf_${'aB3dE5fG7hJ9kLmNp'.repeat(2)}`,
    '@/data/genome.1.bt2': large,
    '~/job/a.py': 'load("@/data/set")',
    '~/job/a.yaml': 'root: ${oc.env:DATA}/set',
    '~/job/b.yaml': 'root: ${oc.env:UNSET,@/data}/set',
  }
  const bench = await shareBench(ctx, layout, limits)
  bench.rig.env['DATA'] = bench.absolute('@/data')
  for (const [script, input] of [
    ['python3 a.py', '@/data/set/a'],
    ['cat a.yaml', '@/data/set/a'],
    ['cat b.yaml', '@/data/set/a'],
    ['export HF_HOME=@/data/set; tool', '@/data/set/a'],
    ['tool -x @/data/genome', '@/data/genome.1.bt2'],
  ] as const) {
    const { files } = await bench.wrap(script)
    assert.equal(
      files.filter((path) => path.startsWith('@')),
      [input],
      script,
    )
  }
})

t("[SPACE-3] a large index does not keep the job's directory at home", async (ctx) => {
  const policy = { ...limits, homeAccess: 'view', inPlace: true } as const
  const bench = await shareBench(ctx, { '~/job/a.fa': '', '~/job/a.fa.bwt': large }, policy)
  const { place, files } = await bench.wrap('cat a.fa')
  assert.equal([place, files], ['anywhere', ['~/job/a.fa', '~/job/a.fa.bwt']])
})

t('[SPACE-3] named files leave bytes and layers for directories', async (ctx) => {
  const files = Array.from({ length: layersMax }, (_, at) => `@/ref/f${at}`)
  const layout = Object.fromEntries([...files, '@/small/a'].map((path) => [path, 'x']))
  const { rig, absolute } = await shareBench(ctx, { ...layout, '@/large/a': large })
  for (const path of files) truncateSync(absolute(path), 2 ** 20)
  const { cwd, env } = rig
  const job = { script: absolute('cat @/ref/*'), args: [], directory: cwd, env }
  const scan = scanJob({ ...job, files: localFiles(() => false) })
  const draft = planShare({
    scan,
    software: findSoftware(scan, { ...job, inheritsEnvironment: true }),
    rules: openPathRules(cwd, { cwd, env, nowEpochMs: () => 0 } as Terminal, []),
    top: cwd,
    sends: 'named',
    listed: [],
    storage: new Set(),
    bytesMax: limits.shareBytesMax,
    namedBytesMax: 2 ** 30,
    isArray: false,
    isConfined: false,
    isListedOnly: false,
    skipped: [],
    homeAccess: 'view',
    handling: handlingOf({ way: 'submit', options: {}, env: {}, site: '' }),
    hasDeclaredInputs: false,
    runsAsUser: true,
    noExport: [],
    exportedSoftware: [],
  })
  assert.equal([draft.layers.length, draft.selection.files.size], [layersMax - 16, 16])
  const add = (name: string): string => {
    const outcome = addDataLayer(draft, absolute(name), [])
    return outcome === 'added' ? outcome : foreignObstacle(draft, absolute(name), outcome).text
  }
  assert.match(add('@/large'), 'does not fit')
  while (draft.layers.length < layersMax) assert.equal(add('@/small'), 'added')
  assert.match(add('@/small'), 'exceeds the 128 read-only paths')
})

t('a job gets the cached models and data sets that it names', async (ctx) => {
  const [model, plain, set, weights, moved] = [
    '~/.cache/huggingface/hub/models--org--Big-1.5/blobs/a',
    '~/.cache/huggingface/hub/models--gpt2/blobs/a',
    '~/.cache/huggingface/datasets/org___my_set/a.arrow',
    '~/.cache/torch/hub/checkpoints/resnet50-0676ba61.pth',
    '@/hf/hub/models--org--Big-1.5/blobs/a',
  ]
  const layout = {
    ...Object.fromEntries([model, plain, set, weights, moved].map((path) => [path, large])),
    '~/.cache/huggingface/token': 'x',
    '~/job/a.py': 'import transformers\nload("gpt2")',
    '~/job/b.py': 'import torchvision\ntorchvision.models.resnet50()',
  }
  const bench = await shareBench(ctx, layout, limits)
  delete bench.rig.env['XDG_CACHE_HOME']
  const sent = async (script: string) =>
    (await bench.wrap(script)).files.filter((path) => !path.startsWith('~/job/'))
  assert.equal(await sent('n=1.5; tool --model=org/Big-$n --data org/MySet,vi'), [set, model])
  assert.equal(await sent('python3 a.py'), [plain])
  assert.equal(await sent('python3 b.py'), [weights])
  assert.equal(await sent('tool gpt2 resnet50 org/Big-1'), [])
  bench.rig.env['HF_HOME'] = bench.absolute('@/hf')
  assert.equal(await sent('tool org/Big-1.5'), [moved])
})
