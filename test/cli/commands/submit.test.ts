// Tests `submit`: what it sends to the daemon, and every reason for which it rejects a job before
// sending it.

import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { readJob, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import {
  applyAttributes,
  attributesFileOf,
  packedSizeOf,
  sizeOf,
  unpackManifest,
  unpackRoot,
  type Manifest,
} from '../../../protocol/rules/jobs/manifest.ts'
import { skipIfRemote } from '../../e2e/remote/switch.ts'
import { assert, suite, type Context } from '../../harness.ts'
import {
  fixtureNode,
  refused,
  run,
  type FixtureNode,
  type Ran,
  type Routes,
} from '../fixture-node.ts'

const submit = suite('gridnode submit')

interface Bench {
  readonly node: FixtureNode
  readonly cwd: string
  submit(...args: readonly string[]): Promise<Ran>
  /** Returns the last document that the daemon received, after checking its signature. */
  document(): JobDocument
}

async function bench(
  ctx: Context,
  env: Record<string, string> = {},
  routes: Routes = {},
): Promise<Bench> {
  const node = await fixtureNode(ctx, {
    ...routes,
    'POST /v1/jobs': (asked) => {
      const job = assert.accepted(readJob(asked.text))
      return { json: { job: job.id, already: false } }
    },
  })
  const cwd = ctx.tmp()
  return {
    node,
    cwd,
    submit: (...args) => run(ctx, ['submit', '--dir', node.directory, ...args], { cwd, env }),
    document() {
      const asked = node.asked.findLast((one) => one.path === '/v1/jobs')
      assert.ok(asked, 'the daemon received a job')
      return assert.accepted(readJob(asked.text)).document
    },
  }
}

function script(at: Bench, name: string, ...lines: readonly string[]): void {
  writeFileSync(join(at.cwd, name), ['#!/bin/sh', ...lines, ''].join('\n'))
}

function manifestOf(node: FixtureNode, treeHash: string): Manifest {
  const root = assert.accepted(unpackRoot(node.chunks.get(treeHash)!))
  const text = Buffer.concat(root.chunks.map((hash) => node.chunks.get(hash)!))
  const packed = assert.accepted(unpackManifest(root, text))
  const attributes = attributesFileOf(packed)!.chunks.map((hash) => node.chunks.get(hash)!)
  return applyAttributes(packed, Buffer.concat(attributes))
}

submit(
  "the signed job has the script's directives, and command-line options override them",
  async (ctx) => {
    const at = await bench(ctx, { COLOUR: 'blue' })
    script(
      at,
      'count.sh',
      '#SBATCH -J from-slurm -c 2 --time=90 --mem-per-cpu=1G --nice=5',
      '#GRID --budget 12.5 --policy cheapest --out "counts/*.txt" --env COLOUR --env SIZE=3',
      'echo "$1"',
    )
    const options = ['--cores', '4', '--array=0-7%2', '--env', 'SIZE=4', '--no-share']
    const ran = await at.submit(...options, 'count.sh', '-v', 'x')
    const document = at.document()
    assert.equal(ran.code, 0)
    assert.match(ran.out, /^job [0-9a-f]{12} submitted: from-slurm, budget 12\.50 cr\n$/)
    assert.match(
      ran.err,
      /^note: line 2: #SBATCH --nice is ignored: each site sets its own scheduling policy/,
    )
    const { key, nonce, script: text, ...rest } = document
    assert.equal([key.length, nonce.length], [64, 32])
    assert.match(text, /^#!\/bin\/sh\n#SBATCH/)
    assert.equal(rest, {
      name: 'from-slurm',
      user: 'alice',
      args: ['-v', 'x'],
      environment: [
        { name: 'SLURM_CPUS_PER_TASK', value: '4' },
        { name: 'COLOUR', value: 'blue' },
        { name: 'SIZE', value: '4' },
      ],
      tasks: '0-7',
      array: 1,
      tasks_at_once: 2,
      cores: 4,
      memory_mib: 4_096,
      walltime_seconds: 5_400,
      inputs: '',
      inputs_bytes: 0,
      outputs: ['counts/*.txt'],
      requirements: '',
      policy: 'cheapest',
      budget: 12_500_000n,
      check: ['home', 'moved', 'stops'],
      place: 'anywhere',
      sites: [],
      start_within_seconds: 604_800,
      dialect: 'slurm',
      inherits: 1,
    })
  },
)

submit(
  'warns that a submit option placed after the script is passed to the script',
  async (ctx) => {
    const at = await bench(ctx)
    script(at, 'job.sh', 'true')
    const slip = await at.submit('job.sh', '--wait')
    assert.equal([slip.code, at.document().args], [0, ['--wait']])
    assert.equal(
      slip.err,
      'note: --wait is passed to job.sh; options for submit must precede the script\n',
    )
    assert.equal((await at.submit('job.sh', '--its-own', '-w')).err, '')
  },
)

submit(
  'sends only the files that a batch script names, and declares all files as outputs',
  async (ctx) => {
    const at = await bench(ctx)
    script(at, 'job.sh', '#SBATCH -c 2', 'wc data >counts')
    writeFileSync(join(at.cwd, 'data'), 'abc')
    writeFileSync(join(at.cwd, 'unrelated'), 'x')
    const { out, err } = await at.submit('job.sh')
    assert.match(out, '1 input file (3 B)')
    assert.equal(err, 'note: sharing 3 B: data (3 B)\n')
    assert.equal(at.document().outputs, ['**/**'])
    for (const options of [
      ['--in', 'data'],
      ['--in', '.'],
    ]) {
      assert.equal((await at.submit(...options, 'job.sh')).err, '')
    }
  },
)

submit('accepts a command after --, and leaves its arguments unchanged', async (ctx) => {
  const at = await bench(ctx)
  const ran = await at.submit('--quiet', '--', '/usr/bin/printf', '%s\\n', 'a b', '--json')
  assert.equal([ran.code, ran.err], [0, ''])
  assert.match(ran.out, /^[0-9a-f]{12}\n$/)
  const { script: text, args, name } = at.document()
  assert.equal([text, name], ['#!/bin/sh\nexec "$@"\n', 'printf'])
  assert.equal(args, ['/usr/bin/printf', '%s\\n', 'a b', '--json'])
})

submit('creates the user key once, readable only by its owner, and reuses it', async (ctx) => {
  const key = join(ctx.tmp(), 'deep', 'user.key')
  const at = await bench(ctx, { GRIDNODE_USER_KEY: key })
  const both = await Promise.all([at.submit('--', 'true'), at.submit('--', 'true')])
  assert.equal(
    both.map((ran) => ran.code),
    [0, 0],
  )
  assert.equal(statSync(key).mode & 0o777, 0o600)
  assert.match(readFileSync(key, 'utf8'), /^[0-9a-f]{64}\n$/)
  const keys = at.node.asked
    .filter((one) => one.path === '/v1/jobs')
    .map((one) => assert.accepted(readJob(one.text)).document.key)
  assert.equal(new Set(keys).size, 1)
  chmodSync(key, 0o644)
  const open = await at.submit('--', 'true')
  assert.equal(open.code, 1)
  assert.match(open.err, /is accessible to other users \(mode 644, expected 600\)/)
})

submit(
  '--in A=B sends file A under the name B if A exists, and otherwise sends the file named A=B',
  async (ctx) => {
    const at = await bench(ctx)
    for (const name of ['a=b.txt', 'c', 'c=d.txt']) writeFileSync(join(at.cwd, name), name)
    assert.equal((await at.submit('--in', 'a=b.txt', '--in', 'c=d.txt', '--', 'ls')).err, '')
    const { files } = manifestOf(at.node, at.document().inputs)
    assert.equal(
      files.map(({ path, sizeBytes }) => `${path} ${sizeBytes}`),
      ['a=b.txt 7', 'd.txt 1'],
    )
  },
)

submit('sends each distinct chunk once, and only if the daemon lacks it', async (ctx) => {
  const at = await bench(ctx)
  mkdirSync(join(at.cwd, 'data/empty'), { recursive: true })
  const large = Buffer.alloc(limits.chunkBytes + 5, 'x')
  writeFileSync(join(at.cwd, 'data/large'), large)
  writeFileSync(join(at.cwd, 'data/twin'), large)
  writeFileSync(join(at.cwd, 'tool'), 'tool', { mode: 0o755 })
  symlinkSync('large', join(at.cwd, 'data/link'))
  const args = ['--in', 'data', '--in', 'tool=bin/run', '--', 'bin/run'] as const
  const first = await at.submit(...args)
  assert.equal(first.err, '')
  assert.match(first.out, /^ {2}4 input files \(12 MiB\); 4 MiB sent, including metadata$/m)
  const { inputs, inputs_bytes } = at.document()
  const manifest = manifestOf(at.node, inputs)
  assert.equal([sizeOf(manifest), inputs_bytes], [large.length * 3 + 4, packedSizeOf(manifest)])
  assert.equal(manifest.links, [{ path: 'data/link', target: 'large' }])
  assert.equal(manifest.directories, ['data/empty'])
  assert.equal(
    manifest.files.map((file) => [file.path, file.executable, file.sizeBytes, file.chunks.length]),
    [
      ['bin/run', 1, 4, 1],
      ['data/large', 0, large.length, 2],
      ['data/link', 0, large.length, 2],
      ['data/twin', 0, large.length, 2],
    ],
  )
  const puts = at.node.asked.filter((one) => one.method === 'PUT').length
  assert.equal(puts, 1 + 1, 'small chunks are sent in one request')
  const second = await at.submit(...args)
  assert.match(second.out, /0 B sent/)
  assert.equal(at.node.asked.filter((one) => one.method === 'PUT').length, puts)
  assert.equal(at.document().inputs, inputs)
})

submit('uploads thousands of small files in a few requests', async (ctx) => {
  const at = await bench(ctx)
  mkdirSync(join(at.cwd, 'data'))
  for (let file = 0; file < 3_000; file++) writeFileSync(join(at.cwd, `data/${file}`), `${file}`)
  const puts = (): number => at.node.asked.filter((one) => one.method === 'PUT').length
  await at.submit('--in', 'data', '--', 'true')
  assert.equal(puts(), 4, 'the last requests are the attributes and the manifest')
  assert.equal(manifestOf(at.node, at.document().inputs).files.length, 3_000)
  assert.equal(at.node.chunks.size, 3_000 + 3)
})

submit('uploads the inputs again if the daemon has lost them in a crash', async (ctx) => {
  let posts = 0
  const node = await fixtureNode(ctx, {
    'POST /v1/jobs': (asked) => {
      if (posts++ === 0) node.chunks.clear()
      if (node.chunks.size === 0) return refused(409, 'conflict', 'input chunks are missing')
      return { json: { job: assert.accepted(readJob(asked.text)).id, already: false } }
    },
  })
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, 'a'), 'a')
  const args = ['submit', '--dir', node.directory, '--in', 'a', '--', 'true']
  const { code, err } = await run(ctx, args, { cwd })
  assert.equal([code, posts], [0, 2], err)
})

submit(
  'resolves --in relative to the script in a directive, else to the working directory',
  async (ctx) => {
    const at = await bench(ctx)
    mkdirSync(join(at.cwd, 'project/texts'), { recursive: true })
    writeFileSync(join(at.cwd, 'project/texts/a'), 'inside')
    writeFileSync(join(at.cwd, 'a'), 'here')
    script(at, 'project/job.sh', '#GRID --in texts', 'true')
    await at.submit('project/job.sh')
    const paths = manifestOf(at.node, at.document().inputs).files.map((file) => file.path)
    assert.equal(paths, ['texts/a'])
    await at.submit('--in', './a', 'project/job.sh')
    const [file] = manifestOf(at.node, at.document().inputs).files
    assert.equal([file?.path, file?.chunks], ['a', [sha256Hex('here')]])
  },
)

submit(
  'rejects inputs that are missing, not files, duplicated, or outside the directory',
  async (ctx) => {
    const at = await bench(ctx)
    mkdirSync(join(at.cwd, 'data'))
    writeFileSync(join(at.cwd, 'one'), '1')
    mkdirSync(join(at.cwd, 'latin'))
    writeFileSync(Buffer.from(join(at.cwd, 'latin/caf\xe9.txt'), 'latin1'), '1')
    symlinkSync('/etc/passwd', join(at.cwd, 'data/link'))
    mkdirSync(join(at.cwd, 'broken'))
    symlinkSync('nowhere', join(at.cwd, 'broken/link'))
    const cases: readonly (readonly [args: readonly string[], code: number, words: RegExp])[] = [
      [['--in', 'gone'], 1, /input gone \(.*\) not found/],
      [['--in', 'data'], 1, /data\/link is a symbolic link that points outside the input/],
      [['--in', 'latin'], 1, /the name of input .*latin\/caf\uFFFD\.txt is not valid UTF-8/],
      [['--in', 'broken'], 1, /broken\/link is a broken symbolic link to nowhere/],
      [['--in', '/dev/null'], 1, /\/dev\/null is neither a file nor a directory/],
      [['--in', 'one', '--in', 'one'], 2, /two inputs have the name 'one'/],
      [['--in', 'one=../two'], 2, /cannot be named '\.\.\/two'/],
      [['--in', 'one=.gridnode/x'], 2, /cannot be named '\.gridnode\/x'.*is reserved for gridnode/],
      [['--in', 'one=.'], 2, /it is a file/],
    ]
    for (const [args, code, words] of cases) {
      const ran = await at.submit(...args, '--', 'true')
      assert.equal([ran.code, ran.out], [code, ''], args.join(' '))
      assert.match(ran.err, words)
    }
    assert.equal(at.node.asked, [])
  },
)

submit(
  'sends a local program such as ./program as an input when the command runs it',
  async (ctx) => {
    const at = await bench(ctx)
    writeFileSync(join(at.cwd, 'program'), '#!/bin/sh\n', { mode: 0o755 })
    const { code, out } = await at.submit('--', './program')
    assert.equal(code, 0)
    assert.match(out, '1 input file (10 B)')
    for (const args of [
      ['--in', 'program'],
      ['--in', '.'],
      ['--after', 'afterok:0123456789ab'],
    ]) {
      const ran = await at.submit(...args, '--dry-run', '--', './program')
      assert.equal([ran.code, ran.err], [0, ''], args.join(' '))
    }
  },
)

submit('reads the directives of a Latin-1 script, and preserves its bytes', async (ctx) => {
  const at = await bench(ctx)
  const text = '#!/bin/sh\n# für\n#SBATCH -n 4\n#SBATCH -t 30\nprintf "%s\\n" "für \\\\0 $1"\n'
  const bytes = Buffer.from(`${text}cat "$0"`, 'latin1')
  writeFileSync(join(at.cwd, 'latin1.sh'), bytes)
  assert.equal((await at.submit('latin1.sh', 'a b')).code, 0)
  const { cores, walltime_seconds: seconds, script: carried } = at.document()
  assert.equal([cores, seconds], [4, 1_800])
  for (const shell of ['sh', 'bash']) {
    const path = join(ctx.tmp(), 'script')
    writeFileSync(path, carried)
    const said = execFileSync(shell, [path, 'a b'])
    assert.equal(said.toString('latin1'), `für \\0 a b\n${bytes.toString('latin1')}`)
  }
})

submit('reports all errors of the script and the command line at once', async (ctx) => {
  const at = await bench(ctx)
  script(at, 'bad.sh', '#SBATCH --qos=fast --gres=mps:50', '#GRID --corse 4', 'true')
  writeFileSync(join(at.cwd, 'binary'), Buffer.from([0x7f, 0x45, 0x4c, 0x46, 0xff, 0]))
  script(at, 'good.sh', 'true')
  const bad = await at.submit('bad.sh')
  assert.equal(bad.code, 2)
  assert.equal(
    bad.err,
    `gridnode: bad.sh was not submitted:
  line 2: #SBATCH --gres: mps:50 is cluster-specific, and the job may run elsewhere; \
override it by stating the job's requirements with --require (--require true for none)
  line 3: #GRID --corse: unknown option; did you mean --cores?
`,
  )
  script(at, 'local.sh', '#SBATCH --constraint=ib', 'true')
  assert.equal((await at.submit('--dry-run', '--require', 'true', 'local.sh')).code, 0)
  const cases: readonly (readonly [args: readonly string[], words: RegExp])[] = [
    [[], /expected a script, or a command after --/],
    [['--'], /expected a command after --/],
    [['gone.sh'], /script gone\.sh not found; to run a command, use: submit -- gone\.sh/],
    [['.'], /is a directory, expected a script/],
    [
      ['binary'],
      /binary is not a text file\. To run a program, use: submit --in binary -- \.\/binary/,
    ],
    [['--memory', '4', 'good.sh'], /--memory: expected a size with a unit, such as 512MiB/],
    [['--env', 'UNSET', 'good.sh'], /variable UNSET is not set; use --env UNSET=VALUE/],
    [['--out', '../x', 'good.sh'], /--out: path "\.\.\/x" has a '\.\.' component/],
    [
      ['--require', 'core_total > 4', 'good.sh'],
      /--require: unknown name 'core_total'; did you mean cores_total\?\n  core_total > 4\n  \^/,
    ],
  ]
  for (const [args, words] of cases) {
    const ran = await at.submit(...args)
    assert.equal([ran.code, ran.out], [2, ''], args.join(' '))
    assert.match(ran.err, words)
  }
  assert.equal(
    at.node.asked.filter(({ path }) => !path.startsWith('/v1/preflight')),
    [],
  )
})

submit('--dry-run prints the job without submitting it or creating a user key', async (ctx) => {
  skipIfRemote(ctx, 'a dry run without a key')
  const key = join(ctx.tmp(), 'user.key')
  const at = await bench(ctx, { GRIDNODE_USER_KEY: key })
  script(at, 'job.sh', '#GRID --cores 3', 'true')
  const ran = await at.submit('--dry-run', 'job.sh')
  const paths = at.node.asked.map(({ path }) => path)
  assert.equal(
    [ran.code, paths, existsSync(key)],
    [0, ['/v1/preflight/share', '/v1/preflight'], false],
  )
  const shown = JSON.parse(ran.out) as Record<string, unknown>
  assert.equal([shown['cores'], shown['budget'], shown['name']], [3, '100000000', 'job.sh'])
})

submit("reports the daemon's refusal as text and as JSON", async (ctx) => {
  const node = await fixtureNode(ctx, {
    'POST /v1/jobs': refused(507, 'spool_full', 'the spool has 12 MiB left; fetch old results'),
  })
  const text = await run(ctx, ['submit', '--dir', node.directory, '--', 'true'])
  assert.equal(text, {
    code: 1,
    out: '',
    err: 'gridnode: the spool has 12 MiB left; fetch old results\n',
  })
  const json = await run(ctx, ['submit', '--json', '--dir', node.directory, '--', 'true'])
  assert.equal([json.code, json.out], [1, ''])
  assert.equal(JSON.parse(json.err), {
    error: { code: 'spool_full', message: 'the spool has 12 MiB left; fetch old results' },
  })
})

submit('rejects more than 256 dependencies with a short error message', async (ctx) => {
  const at = await bench(ctx)
  const jobs = Array.from({ length: 257 }, (_, job) => job.toString(16).padStart(12, '0'))
  const { code, err } = await at.submit('--after', `afterok:${jobs.join(':')}`, '--', 'true')
  assert.equal([code, err.length < 300, at.node.asked], [2, true, []])
  assert.match(err, /expected at most 256 jobs, got 'afterok:0+:0+1:/)
})

submit('leaves no files behind when no daemon is running', async (ctx) => {
  const cwd = ctx.tmp()
  const ran = await run(ctx, ['submit', '--dir', 'site', '--', 'true'], { cwd })
  assert.equal(ran.code, 3)
  assert.match(ran.err, /no site found in .*\/site\. Create one with 'gridnode init'/)
  assert.ok(!existsSync(join(cwd, 'site')))
})
