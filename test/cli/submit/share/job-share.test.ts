// Tests which files, layers and roots a job gets for the usual layouts of a cluster.

import { rmSync, utimesSync, writeFileSync, truncateSync } from 'node:fs'
import { type Platform } from '../../../../protocol/rules/jobs/platform/job-platform.ts'
import { assert, suite } from '../../../harness.ts'
import { linksSent, sent } from '../../compat/batch/submit-rig.ts'
import { venv, type Layout } from '../software/software-bench.ts'
import { shareBench } from './share-bench.ts'

const t = suite('selection of files sent with a job')

const task = '~/project/work/ab/cd'
/** The name, the layout, the script, and the files that are sent from outside the task's directory. */
const nextflowCases: readonly (readonly [string, Layout, string, readonly string[]])[] = [
  [
    'a file in $SCRATCH',
    { '@/scratch/a': '', '@/scratch/b': '' },
    'ln -s @/scratch/a in',
    ['@/scratch/a'],
  ],
  [
    'a file in the home directory',
    { '~/data/a': '', '~/data/b': '' },
    'ln -s ~/data/a in',
    ['~/data/a'],
  ],
  ['a name with a space', { '~/data/s A.fq': '' }, 'ln -sfn ~/data/s\\ A.fq in', ['~/data/s A.fq']],
  [
    'a name with an equals sign',
    { '~/data/y=1/p': '' },
    'ln -sfn ~/data/y=1/p in',
    ['~/data/y=1/p'],
  ],
  [
    'bin/ of a downloaded pipeline',
    { '~/.nextflow/assets/p/bin/tool': '#!/bin/sh\n' },
    'export PATH="$PATH:~/.nextflow/assets/p/bin"; tool',
    ['~/.nextflow/assets/p/bin/tool'],
  ],
  [
    'a path in .command.sh',
    { '~/data/a': '', [`${task}/.command.sh`]: 'cat ~/data/a\n' },
    `/bin/bash -ue ${task}/.command.sh`,
    ['~/data/a'],
  ],
  [
    'paths in .command.stage',
    { '~/data/a': '', [`${task}/.command.stage`]: 'ln -s ~/data/a a\n' },
    `bash ${task}/.command.stage`,
    ['~/data/a'],
  ],
  [
    'the task directories of an array',
    { '~/data/a': '', '~/project/work/ef/.command.run': 'ln -s ~/data/a a\n' },
    'declare -a array=( ~/project/work/ef )\nexport dir=${array[SLURM_ARRAY_TASK_ID]}\nbash $dir/.command.run',
    ['~/data/a', '~/project/work/ef/.command.run'],
  ],
]

for (const [name, layout, script, expected] of nextflowCases) {
  t(`Nextflow: sends ${name}`, async (ctx) => {
    const bench = await shareBench(ctx, layout, { cwd: task })
    const { files, place, err } = await bench.wrap(script)
    assert.equal(
      [files.filter((path) => !path.startsWith(task)), place],
      [expected, 'anywhere'],
      err,
    )
    assert.ok(!err.includes('warning'), err)
  })
}

t('Nextflow: sends bin/ of a pipeline that also has lib/', async (ctx) => {
  const layout = { '~/project/bin/tool': '#!/bin/sh\n', '~/project/lib/A.groovy': '' }
  const bench = await shareBench(ctx, layout, { cwd: task })
  const { files, place, err } = await bench.wrap('export PATH="$PATH:~/project/bin"; tool')
  assert.equal([files.includes('~/project/bin/tool'), place], [true, 'anywhere'], err)
})

t(
  "from Nextflow's work/, sends only the Python venv and the input file that the script uses",
  async (ctx) => {
    const layout = { ...venv('~/project/work/env', '/usr/bin/python3'), '~/project/work/ef/in': '' }
    const bench = await shareBench(ctx, layout, { cwd: task })
    const { files, layers } = await bench.wrap(
      '. ~/project/work/env/bin/activate; cat ~/project/work/ef/in',
    )
    assert.equal([files, layers], [['~/project/work/ef/in'], ['~/project/work/env']])
  },
)

t('does not mistake the operator =~ for the home directory', async (ctx) => {
  const bench = await shareBench(ctx, {})
  const { err, roots } = await bench.wrap('if [[ $n =~ ^[0-9]+$ ]]; then :; fi')
  assert.equal([err, roots], ['', undefined])
})

t('sends the $SCRATCH directories that symlinks in the job directory point to', async (ctx) => {
  const bench = await shareBench(ctx, {
    '@/scratch/raw/a': '',
    '@/scratch/res/old': '',
    '@/scratch/other': '',
    '~/job/data': '-> @/scratch/raw',
    '~/job/results': '-> @/scratch/res',
    '~/job/broken': '-> gone',
  })
  const { files, roots } = await bench.wrap('cat data/* >results/r')
  assert.equal(files, ['@/scratch/raw/a', '@/scratch/res/old'])
  assert.equal(roots?.directories, ['~', '@/scratch/raw', '@/scratch/res'])
})

t('sends a file that a helper script names, with index files such as ref.fa.fai', async (ctx) => {
  const names = ['ref.dict', 'ref.fa', 'ref.fa.fai'].map((name) => `~/index/${name}`)
  const bench = await shareBench(ctx, {
    ...Object.fromEntries([...names, '~/index/other.fa'].map((name) => [name, ''])),
    '~/job/helper.sh': 'cat ../index/ref.fa\n',
  })
  assert.equal((await bench.wrap('sh helper.sh')).files, [...names, '~/job/helper.sh'])
})

t(
  'if the home directory or $SCRATCH is a symlink, the job recreates the symlink at the host',
  async (ctx) => {
    const bench = await shareBench(ctx, {
      '@/nfs/ada/a': '',
      '@/lustre/d/b': '',
      '@/home': '-> @/nfs/ada',
      '@/scratch': '-> @/lustre',
    })
    const { files, roots } = await bench.wrap('cat $HOME/a $SCRATCH/d/b')
    assert.equal(
      files.filter((path) => !path.includes('/.')),
      ['@/lustre/d/b', '@/nfs/ada/a'],
    )
    assert.equal(roots?.links.map(({ path, target }) => `${path} ${target}`).toSorted(), [
      '@/scratch/d @/lustre/d',
      '~ @/nfs/ada',
    ])
  },
)

t('never sends credentials', async (ctx) => {
  const secrets = ['.ssh/id_rsa', '.netrc', '.config/gh/hosts.yml', 'job/id_ed25519', 'data/.aws/c']
  const bench = await shareBench(ctx, {
    ...Object.fromEntries(secrets.map((name) => [`~/${name}`, '# private'])),
    '~/job/key': '-> ~/.ssh/id_rsa',
    '~/data/a': '',
  })
  for (const share of ['', '~/']) {
    bench.rig.env['GRIDNODE_SHARE'] = bench.absolute(share)
    const script = `cat key ~/data ${secrets.map((name) => `~/${name}`).join(' ')}`
    const { files, err } = await bench.wrap(script)
    assert.equal(files, ['~/data/a'], err)
    assert.ok(!Object.values(sent(bench.rig)).join().includes('# private'))
    assert.match(err, 'may contain credentials')
  }
})

t('a job submitted from the home directory is sent only the files that it names', async (ctx) => {
  const bench = await shareBench(ctx, { '~/a': '', '~/b': '' }, { cwd: '~/' })
  assert.equal((await bench.wrap('cat a')).files, ['~/a'])
})

t(
  'sends a file under a path listed in .gridnoderesults only if the job script names that file',
  async (ctx) => {
    const layout = { '~/job/.gridnoderesults': 'out/\n', '~/job/out/a': '', '~/job/out/b': '' }
    const bench = await shareBench(ctx, layout)
    assert.equal((await bench.wrap('cat out/a >out/c')).files, [
      '~/job/.gridnoderesults',
      '~/job/out/a',
    ])
  },
)

t(
  "Snakemake: sends a step's inputs, and only placeholders for the results of other steps",
  async (ctx) => {
    const bench = await shareBench(ctx, {
      '~/job/.gridnoderesults': 'out/\n',
      '~/job/Snakefile': 'configfile: "config.yaml"\n',
      '~/job/config.yaml': 'samples: "out/{s}.txt"\n',
      '~/job/out/a.txt': '',
      '~/job/out/b.txt': '',
      '~/job/job.sh':
        '#!/bin/sh\n# properties = {"type": "single", "rule": "r", "input": ["out/a.txt"], "output": ["out/a.n"]}\n' +
        'cd ~/job && python3 -m snakemake --snakefile ~/job/Snakefile out/a.n\n',
    })
    const { files } = await bench.submit('sbatch', 'job.sh')
    assert.equal(
      files.filter((path) => path.includes('/out/')),
      ['~/job/out/a.txt'],
    )
    assert.equal(linksSent(bench.rig), [
      { path: 'out/b.txt', target: '/dev/null/not-sent-with-the-job' },
    ])
  },
)

const shared = { '@/scratch/db/a': '', '@/scratch/db/b': '', '@/scratch/c/c': '' }

t(
  '--share PATH,readonly sends a read-only archive, from an option, directive or variable',
  async (ctx) => {
    const script = '#!/bin/sh\n#GRID --share $SCRATCH/db,readonly\ntrue\n'
    const bench = await shareBench(ctx, { ...shared, '~/job/job.sh': script })
    assert.equal((await bench.submit('sbatch', 'job.sh')).layers, ['@/scratch/db'])
    const option = await bench.submit('submit', '--share', '@/scratch/db,readonly', '--', 'true')
    assert.equal(option.layers, ['@/scratch/db'])
    bench.rig.env['GRIDNODE_SHARE'] = bench.absolute('@/scratch/db,readonly')
    assert.equal((await bench.wrap('true')).layers, ['@/scratch/db'])
  },
)

t(
  '--share PATH sends PATH as writable, and in full even if it is a parent of the job directory',
  async (ctx) => {
    const bench = await shareBench(ctx, { ...shared, '~/project/x': '' }, { cwd: task })
    bench.rig.env['GRIDNODE_SHARE'] = bench.absolute('@/scratch/c:~/project')
    const { files, roots } = await bench.wrap('cat @/scratch/c/c')
    assert.equal(
      [files, roots?.directories],
      [
        ['@/scratch/c/c', '~/project/x'],
        ['~', '@/scratch/c'],
      ],
    )
  },
)

t('--no-share sends nothing from outside the directory, and warns', async (ctx) => {
  const script = '#!/bin/sh\n#GRID --no-share\ncat @/scratch/db/a\n'
  const bench = await shareBench(ctx, { ...shared, '~/job/job.sh': script })
  const { files, roots, place, err } = await bench.submit('sbatch', 'job.sh')
  assert.equal([files, roots, place], [['~/job/job.sh'], undefined, 'anywhere'])
  assert.match(err, "warning: line 3: @/scratch/db/a is outside the job's directory")
})

t(
  'a job that uses a data.no_export path runs at its home site, however it names the path',
  async (ctx) => {
    const layout = { ...shared, '~/links/a': '-> @/scratch/db/a' }
    const bench = await shareBench(ctx, layout, { noExport: ['@/scratch/db'] })
    for (const args of [
      ['--', 'cat', '@/scratch/db/a'],
      ['--', 'cat', '~/links/a'],
      ['--in', '@/scratch/db/a', '--', 'true'],
      ['--in', '@/scratch', '--', 'true'],
      ['--share', '@/scratch,readonly', '--', 'true'],
    ]) {
      const { place, err } = await bench.submit('submit', ...args)
      assert.equal(place, 'home', args.join(' '))
      assert.match(err, '@/scratch/db must not leave this site (data.no_export)')
      const refused = await bench.call('submit', '--sites', 'b.example', ...args)
      assert.match(refused.err, 'but the job uses it, so it can run only here')
    }
    assert.equal((await bench.wrap('cat @/scratch/c/c')).place, 'anywhere')
  },
)

t(
  'sends only part of a directory that exceeds the size limit, and reports the omitted files',
  async (ctx) => {
    const bench = await shareBench(ctx, { '~/job/small': 'x', '~/job/large': 'x'.repeat(5_000) })
    bench.rig.env['GRIDNODE_SHARE_BYTES'] = '1KiB'
    const { files, err } = await bench.wrap('true')
    assert.equal(files, ['~/job/small'])
    assert.match(err, 'too large to send, except for the files that the job names: large')
    const named = await bench.wrap('cat large')
    assert.equal(
      [named.place, named.roots?.in_place],
      ['home', [{ path: '~/job/large', kind: 'file' }]],
    )
  },
)

t(
  'rejects a job that names an oversized file if tasks at the home site cannot read that file in place',
  async (ctx) => {
    const bench = await shareBench(
      ctx,
      { '~/data/a': 'x'.repeat(5_000) },
      { homeAccess: 'sandbox' },
    )
    bench.rig.env['GRIDNODE_SHARE_BYTES'] = '1KiB'
    assert.match(
      (await bench.call('sbatch', '--wrap', 'cat ~/data/a')).err,
      '~/data/a does not fit',
    )
  },
)

t(
  'refuses a layer beyond the limit of the spool before packing, and does not advise one',
  async (ctx) => {
    const limits = { spoolBytesMax: 2 ** 30, shareBytesMax: 2 ** 20 }
    const layout = { '~/data/huge': '', '~/fits': '' }
    const bench = await shareBench(ctx, layout, { homeAccess: 'sandbox', ...limits })
    truncateSync(bench.absolute('~/data/huge'), 2 * 2 ** 30)
    truncateSync(bench.absolute('~/fits'), 2 * 2 ** 20)
    const refusal = async (...args: string[]): Promise<string> => {
      const { code, err } = await bench.call(...(args as [string]))
      assert.ok(code !== 0)
      return err.replaceAll(/\s+/g, ' ')
    }
    for (const path of ['~/data', '~/data/huge']) {
      assert.match(
        await refusal('submit', '--share', `${path},readonly`, '--', 'true'),
        `the inputs with ${path} total 2 GiB, which exceeds this site's limit of 1 GiB`,
      )
    }
    const advice = await refusal('sbatch', '--wrap', 'cat ~/data/huge')
    assert.match(advice, /into the 1 MiB .* limit of 1 GiB \(staging.spool_max\)/)
    assert.ok(!/readonly|GRIDNODE_SHARE_BYTES/.test(advice), advice)
    assert.match(await refusal('sbatch', '--wrap', 'cat ~/fits'), '--share PATH,readonly')
    assert.equal(bench.rig.node.chunks.size, 0)
  },
)

t('packs a read-only directory reproducibly, and repacks it only when it changes', async (ctx) => {
  const bench = await shareBench(ctx, shared)
  const { node, env } = bench.rig
  env['GRIDNODE_SHARE'] = bench.absolute('@/scratch/db,readonly')
  bench.clock.nowEpochMs = Date.now() + 60_000
  const archive = async () => (await bench.wrap('true')).roots?.layers[0]?.archive
  const first = await archive()
  node.chunks.clear()
  rmSync(bench.absolute('~/.cache'), { recursive: true })
  assert.equal(await archive(), first)
  // The listing ignores the time of a directory, but a new archive would contain it.
  utimesSync(bench.absolute('@/scratch/db'), 2, 2)
  assert.equal(await archive(), first)
  writeFileSync(bench.absolute('@/scratch/db/a'), 'changed')
  assert.ok((await archive()) !== first)
})

t('warns that an image in srun --container-image is not sent', async (ctx) => {
  const bench = await shareBench(ctx, {})
  assert.match((await bench.wrap('srun --container-image=x true')).err, /warning: .*--image/)
})

t(
  "a script that uses ~ or a bare cd gets the user's home directory path at the host",
  async (ctx) => {
    const layout = { '~/p/in': '', '~/p/job/read.py': 'open(expanduser("~~/p/in"))\n' }
    const bench = await shareBench(ctx, layout, { cwd: '~/p/job' })

    for (const script of ['cat ~~/p/in', 'cd; cat p/in', 'python3 read.py']) {
      const { roots, files } = await bench.wrap(script)
      assert.equal([roots?.home, files.includes('~/p/in')], ['~', true], script)
    }
  },
)

t('a job that refers to ~USER runs at its home site', async (ctx) => {
  const bench = await shareBench(ctx, {})
  const { place, err } = await bench.wrap('cat ~daemon/a')
  assert.equal(place, 'home')
  assert.match(err, 'only this site knows ~daemon')
})

const privateKey = `-----BEGIN OPENSSH PRIVATE KEY-----\n${'A'.repeat(70)}\n`

t(
  'omits credentials even if ~/.aws or ~/.cache is a symlink, and omits private keys under any name',
  async (ctx) => {
    const bench = await shareBench(ctx, {
      '@/scratch/aws/credentials': '',
      '@/scratch/cache/huggingface/token': '',
      '@/scratch/cache/huggingface/model': '',
      '~/dotfiles/bashrc': '',
      '~/dotfiles/notes': '',
      '~/.aws': '-> @/scratch/aws',
      '~/.cache': '-> @/scratch/cache',
      '~/.bashrc': '-> dotfiles/bashrc',
      '~/job/deploy': privateKey,
    })
    const { files } = await bench.wrap('cat ~/.aws/* ~/.cache/huggingface ~/dotfiles')
    assert.equal(files, ['@/scratch/cache/huggingface/model', '~/dotfiles/notes'])
  },
)

t(
  '--in DIR omits credential files with a warning, but --in FILE sends a credential file',
  async (ctx) => {
    const bench = await shareBench(ctx, {
      '~/job/d/a': '',
      '~/job/d/.netrc': '',
      '~/job/d/k': privateKey,
    })
    const { files, err } = await bench.submit('submit', '--in', 'd', '--', 'true')
    assert.equal(files, ['~/job/d/a'])
    assert.match(err, 'may contain credentials: ~/job/d/.netrc, ~/job/d/k;')
    assert.equal((await bench.submit('submit', '--in', 'd/k', '--', 'true')).files, ['~/job/d/k'])
  },
)

t('sbatch warns of an --in file outside the job directory', async (ctx) => {
  const script = '#!/bin/sh\n#GRID --in @/scratch/c/c\ncat c\n'
  const bench = await shareBench(ctx, { ...shared, '~/job/job.sh': script })
  assert.match((await bench.call('sbatch', 'job.sh')).err, 'warning: --in @/scratch/c/c is ignored')
})

t('--no-share sends nothing from the parent directory', async (ctx) => {
  const layout = { '~/p/in': '', '~/p/job/job.sh': '#!/bin/sh\n#GRID --no-share\ncat ../in\n' }
  const bench = await shareBench(ctx, layout, { cwd: '~/p/job' })
  assert.equal((await bench.submit('sbatch', 'job.sh')).files, ['~/p/job/job.sh'])
})

t('submit --no-share sends only --in, and warns', async (ctx) => {
  const bench = await shareBench(ctx, { '~/job/a': '', '~/job/b': '' })
  const { files, err } = await bench.submit(
    'submit',
    '--no-share',
    '--in',
    'a',
    '--',
    'cat',
    'a',
    'b',
  )
  assert.equal(files, ['~/job/a'])
  assert.match(err, '~/job/b is not sent, because of --no-share')
})

t(
  'a job runs at its home site if a symlink exposes a data.no_export path in an ignored directory',
  async (ctx) => {
    const layout = {
      '~/job/.gridnodeignore': 'raw/\n',
      '~/job/raw/p/a': '',
      '~/job/data': '-> raw',
    }
    const bench = await shareBench(ctx, layout, { noExport: ['~/job/raw/p'] })
    assert.equal((await bench.wrap('true')).place, 'home')
  },
)

t(
  'a read-only shared directory honors .gridnodeignore, and omitted credentials are reported',
  async (ctx) => {
    const layout = {
      '~/d/.gridnodeignore': 'large\n',
      '~/d/large': 'x'.repeat(999),
      '~/d/c.p12': '',
    }
    const bench = await shareBench(ctx, layout)
    const { err } = await bench.submit('submit', '--json', '--share', '~/d,readonly', '--', 'true')
    assert.match(err, /sharing 6 B: ~\/d [^]*~\/d\/c.p12 is not sent: it may contain credentials/)
  },
)

t(
  'warns that $SCRATCH or the home directory is not sent in full, only the files that the job names',
  async (ctx) => {
    const bench = await shareBench(ctx, shared)
    assert.match(
      (await bench.wrap('tool $SCRATCH')).err,
      '@/scratch is not sent: the job gets only',
    )
    bench.rig.env['GRIDNODE_SHARE'] = bench.absolute('~/,readonly')
    assert.match((await bench.wrap('true')).err, 'warning: --share ~,readonly sends only the files')
  },
)

t('a job that installs packages into an existing venv runs at its home site', async (ctx) => {
  const layout = { ...venv('~/env', '/usr/bin/python3'), '~/env/bin/pip': '#!~/env/bin/python\n' }
  const bench = await shareBench(ctx, layout)
  for (const pip of ['pip', 'python -m pip']) {
    const { place, err } = await bench.wrap(`. ~/env/bin/activate; ${pip} install x`)
    assert.equal(place, 'home')
    assert.match(err, 'the script changes the packages in ~/env')
  }
})

t(
  'a symlink in the path by which a script sources .bashrc is recreated at the host',
  async (ctx) => {
    const bench = await shareBench(ctx, { '~/.bashrc': '', '@/users/ada': '-> @/home' })
    const { roots, place } = await bench.wrap('. @/users/ada/.bashrc')
    assert.equal([place, roots?.links], ['anywhere', [{ path: '@/users/ada', target: '~' }]])
  },
)

t(
  "sends the software of the user's own modulefiles, and requires the host to provide other modules",
  async (ctx) => {
    const bench = await shareBench(ctx, {
      '~/modules/a/1': '#%Module\nset root $env(HOME)/sw/a\nprepend-path PATH $root/bin\n',
      '~/modules/b.lua': 'prepend_path("PATH", pathJoin(os.getenv("HOME"), "sw/b/bin"))\n',
      '~/modules/c': '#%Module\nprepend-path PATH [exec locate-c]\n',
      ...Object.fromEntries(
        ['a', 'b', 'c'].map((name) => [`~/sw/${name}/bin/${name}`, '#!/bin/sh\n']),
      ),
    })
    const { files, layers, place } = await bench.wrap('module use ~/modules; module load a b gcc/9')
    const software = [...files, ...layers].flatMap((path) => /^~\/sw\/(\w)/.exec(path)?.[1] ?? [])
    assert.equal([software.toSorted(), place], [['a', 'b'], 'anywhere'])
    assert.equal((bench.rig.job().body['platform'] as Platform).modules, ['gcc/9'])
    assert.match((await bench.wrap('MODULEPATH=~/modules; ml c')).err, 'computes the path of its')
  },
)

t('sbatch sends a private key only if #GRID --in names the file itself', async (ctx) => {
  const key = `-----BEGIN PRIVATE KEY-----\n${'A'.repeat(100)}\n`
  const bench = await shareBench(ctx, {
    '~/job/named.key': key,
    '~/job/other.key': key,
    '~/job/job.sh': '#!/bin/sh\n#GRID --in named.key\ncat named.key\n',
  })
  const { files, place, err } = await bench.submit('sbatch', 'job.sh')
  assert.equal([files, place], [['~/job/job.sh', '~/job/named.key'], 'anywhere'], err)
})

t('[MISS-1] a job in a copy is checked without roots', async (ctx) => {
  const requestOf = async (script: string) => {
    const bench = await shareBench(ctx, {})
    assert.equal((await bench.wrap(script)).roots, undefined)
    return (bench.rig.job().body['check'] as string[] | undefined)?.join()
  }
  assert.equal(await requestOf('true'), 'home,required,stops')
})

t('a path may contain the name of the job and of its owner', async (ctx) => {
  const bench = await shareBench(ctx, {
    '@/scratch/ada/fit.in': '',
    '@/scratch/ada/other.in': '',
    '@/scratch/bob/fit.in': '',
  })
  Object.assign(bench.rig.env, { GRIDNODE_USER: 'ada' })
  const { files, place } = await bench.wrap(
    'cat @/scratch/$SLURM_JOB_USER/$SLURM_JOB_NAME.in',
    '-J',
    'fit',
  )
  assert.equal([files, place], [['@/scratch/ada/fit.in'], 'anywhere'])
})
