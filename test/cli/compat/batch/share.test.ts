// Tests which files are sent with a batch job, and how its changes are copied back, against a
// fixture daemon that serves the test's trees.

import { spawnSync } from 'node:child_process'
import {
  closeSync,
  constants,
  existsSync,
  lstatSync,
  openSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { Terminal } from '../../../../cli/base/terminal.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { decimalOf } from '../../../../protocol/base/decimal-id.ts'
import { withoutAttributes } from '../../../../protocol/rules/jobs/manifest.ts'
import { assert, suite } from '../../../harness.ts'
import { listDirectory, openUncheckedRig, put, sent } from './submit-rig.ts'

const t = suite('directory transfer for batch jobs')

const script = { 'job.sh': '#!/bin/sh\ntrue\n' }

t(
  'the job directory is sent without ignored files or the targets of symlinks that point outside it',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    const ignore = { '.gridnodeignore': '*.tmp\n/big\n' }
    put(rig, { ...script, ...ignore, 'a/b': '1', 'a/c.tmp': '2', 'big/x': '3' })
    symlinkSync('/etc/passwd', join(rig.cwd, 'out'))
    symlinkSync('a/b', join(rig.cwd, 'in'))
    rig.env['SECRET_TOKEN'] = 'x'
    const ran = await rig.call('slurm/sbatch', 'job.sh')
    const { id, body } = rig.job()
    assert.equal(ran, {
      code: 0,
      out: `Submitted batch job ${decimalOf(id)}\n`,
      err:
        'gridnode: /etc/passwd is not sent: a link leads to it, but each node has its own\n' +
        'gridnode: possible secrets are not sent: SECRET_TOKEN; to send one, name it in --export, ' +
        '-v or --env\n',
    })
    const { '.gridnodeignore': _, ...files } = sent(rig)
    assert.equal(files, { ...script, 'a/b': '1', in: '1' })
    assert.equal([body['seen_at'], body['dialect'], body['outputs']], [rig.cwd, 'slurm', ['**']])
    const names = (body['environment'] as { name: string }[]).map(({ name }) => name)
    assert.ok(
      names.includes('COLOUR') && !names.includes('SECRET_TOKEN') && !names.includes('HOME'),
    )
  },
)

t('a Latin-1 script is accepted, and the job preserves its bytes', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  writeFileSync(join(rig.cwd, 'job.sh'), '#!/bin/sh\n#SBATCH -n 4\necho für\n', 'latin1')
  assert.equal((await rig.call('slurm/sbatch', 'job.sh')).code, 0)
  const { body } = rig.job()
  assert.equal(body['cores'], 4)
  const path = join(ctx.tmp(), 'script')
  writeFileSync(path, String(body['script']))
  assert.equal(spawnSync('sh', [path]).stdout.toString('latin1'), 'für\n')
})

t('new, changed and deleted files are copied back, and others are left untouched', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  put(rig, { ...script, same: 's', old: 'o', 'd/gone': 'g', later: 'l' })
  await rig.call('slurm/sbatch', '-o', 'log/%j', 'job.sh')
  const id = decimalOf(rig.job().id)
  const { mtimeMs } = statSync(join(rig.cwd, 'same'))
  const ask = async (): Promise<string> =>
    (await rig.call('slurm/sacct', '-nPj', id, '-o', 'State')).out
  assert.equal(await ask(), 'RUNNING\n')
  rmSync(join(rig.cwd, 'later'))
  rig.left = { ...script, same: 's', old: 'new', later: 'l', 'n/e/w': 'n', stdout: 'said' }
  rig.directories = ['empty']
  assert.equal(await ask(), 'COMPLETED\n')
  const text = (path: string): string => readFileSync(join(rig.cwd, path), 'utf8')
  assert.equal([text('old'), text('n/e/w'), text(`log/${id}`)], ['new', 'n', 'said'])
  assert.equal(readdirSync(rig.cwd).toSorted(), ['empty', 'job.sh', 'log', 'n', 'old', 'same'])
  assert.equal(statSync(join(rig.cwd, 'same')).mtimeMs, mtimeMs)
  // Results are copied back once, so the same job does not overwrite later changes.
  writeFileSync(join(rig.cwd, 'old'), 'mine')
  assert.equal(await ask(), 'COMPLETED\n')
  assert.equal(text('old'), 'mine')
})

t(
  'a new output file appears only when complete, and an existing one is overwritten in place',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    put(rig, { ...script, old: 'of an earlier run' })
    const { ino } = statSync(join(rig.cwd, 'old'))
    await rig.call('lsf/bsub', '-oo', 'new', '-eo', 'old', 'true')
    rig.left = { ...script, old: 'of an earlier run', stdout: 'printed', stderr: 'error' }
    rig.meanwhile = () => rig.call('lsf/bsub', 'true')
    await rig.call('lsf/bjobs', '-a')
    assert.equal(Object.keys(sent(rig)), ['job.sh', 'old'])
    const texts = ['new', 'old'].map((name) => readFileSync(join(rig.cwd, name), 'utf8'))
    assert.equal([texts, statSync(join(rig.cwd, 'old')).ino], [['printed', 'error'], ino])
  },
)

t('output is written through a symbolic link, and into a pipe', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  const elsewhere = join(ctx.tmp(), 'log')
  writeFileSync(elsewhere, 'before', { mode: 0o600 })
  symlinkSync(elsewhere, join(rig.cwd, 'out'))
  const pipe = join(rig.cwd, 'pipe')
  assert.equal(spawnSync('mkfifo', [pipe]).status, 0)
  put(rig, script)
  await rig.call('lsf/bsub', '-oo', 'out', '-eo', 'pipe', 'true')
  rig.left = { ...script, stdout: 'printed', stderr: 'complained' }
  // A blocking open would wait forever if the command failed.
  const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK)
  ctx.after(() => closeSync(reader))
  const { err } = await rig.call('lsf/bjobs', '-a')
  assert.ok(!err.includes('cannot copy'), err)
  assert.equal(
    [readFileSync(elsewhere, 'utf8'), readFileSync(reader, 'utf8')],
    ['printed', 'complained'],
  )
  assert.equal(lstatSync(join(rig.cwd, 'out')).isSymbolicLink(), true)
  assert.equal(statSync(elsewhere).mode & 0o777, 0o600)
})

t('a file that is replaced while the directory is listed is sent intact', async (ctx) => {
  const [root, home] = [ctx.tmp(), ctx.tmp()]
  writeFileSync(join(root, 'f'), 'short')
  const terminal = {
    env: { HOME: home },
    cwd: root,
    // This is called between listing the names and reading the contents.
    nowEpochMs() {
      writeFileSync(join(home, 'next'), 'much longer')
      renameSync(join(home, 'next'), join(root, 'f'))
      return Date.now()
    },
  } as unknown as Terminal
  const manifest = await listDirectory(root, terminal)
  assert.equal(withoutAttributes(manifest).files, [
    { path: 'f', executable: 0, sizeBytes: 11, chunks: [sha256Hex('much longer')] },
  ])
})

t("a file changed locally is kept, and the task's version is saved next to it", async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  put(rig, { ...script, both: '0', deleted: '0', agreed: '0' })
  await rig.call('slurm/sbatch', 'job.sh')
  const id = decimalOf(rig.job().id)
  put(rig, { both: 'here', deleted: 'here', agreed: 'same', made: 'here' })
  // Simulates a copy left by another task of the job.
  put(rig, { [`made.gridnode-${id}`]: 'of another' })
  rig.left = { ...script, both: 'there', agreed: 'same', made: 'there' }
  const ran = await rig.call('slurm/squeue', '-h')
  assert.equal(ran.code, 0)
  assert.match(ran.err, `job ${id}: ${rig.cwd}/both was also changed by another task or program`)
  const names = readdirSync(rig.cwd)
    .toSorted()
    .filter((name) => !name.startsWith('slurm-'))
  assert.equal(names, [
    'agreed',
    'both',
    `both.gridnode-${id}`,
    'deleted',
    'job.sh',
    'made',
    `made.gridnode-${id}`,
    `made.gridnode-${id}-2`,
  ])
  assert.equal(readFileSync(join(rig.cwd, 'both'), 'utf8'), 'here')
  assert.equal(readFileSync(join(rig.cwd, `both.gridnode-${id}`), 'utf8'), 'there')
  assert.equal(readFileSync(join(rig.cwd, `made.gridnode-${id}`), 'utf8'), 'of another')
})

t(
  'if many tasks write one file differently, only the first 17 versions are saved, with a warning',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    put(rig, script)
    await rig.call('slurm/sbatch', 'job.sh')
    const { id } = rig.job()
    rig.left = Array.from({ length: 40 }, (_, task) => ({ ...script, made: `by ${task}` }))
    const { err } = await rig.call('slurm/squeue', '-h')
    assert.equal(
      err.split('\n').filter((line) => line.includes('too many tasks')),
      [
        `gridnode: job ${decimalOf(id)}: too many tasks changed ${rig.cwd}/made to keep a copy ` +
          `for each; download all versions with 'gridnode fetch ${id}'`,
      ],
    )
    const texts = readdirSync(rig.cwd)
      .filter((name) => name.startsWith('made'))
      .map((name) => readFileSync(join(rig.cwd, name), 'utf8'))
    assert.equal(new Set(texts), new Set(Array.from({ length: 17 }, (_, task) => `by ${task}`)))
  },
)

t('no result is written outside the directory, by its path or through a link', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  const outside = ctx.tmp()
  put(rig, script)
  symlinkSync(outside, join(rig.cwd, 'link'))
  await rig.call('slurm/sbatch', 'job.sh')
  rig.left = { ...script, '../escaped': 'x' }
  const first = await rig.call('slurm/squeue', '-h', '-t', 'all', '-o', '%t')
  assert.equal(first.out, 'CG\n')
  assert.match(first.err, "the daemon returned an invalid result path '../escaped' (dot_dot)")
  rig.left = { ...script, 'link/escaped': 'x' }
  const then = await rig.call('slurm/squeue', '-h', '-t', 'all', '-o', '%t')
  assert.equal(then.out, 'CD\n')
  assert.equal([readdirSync(outside), existsSync(join(rig.cwd, '../escaped'))], [[], false])
})

t(
  'a job with --chdir to a subdirectory starts there, and gets the directory that --share names',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    put(rig, { data: 'd', 'sub/job.sh': '#!/bin/bash\npwd\n' })
    await rig.call('slurm/sbatch', '--chdir', 'sub', 'sub/job.sh')
    const { body } = rig.job()
    assert.equal([body['seen_at'], 'data' in sent(rig)], [rig.cwd, true])
    assert.equal(body['script'], `#!/bin/bash\ncd '${rig.cwd}/sub' || exit 1\npwd\n`)
  },
)

t('refuses to send a system directory such as /etc as the job directory', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  put(rig, script)
  const system = await rig.call('slurm/sbatch', '--chdir', '/etc', 'job.sh')
  assert.equal(system.code, 2)
  assert.match(system.err, 'cannot send all of /etc with the job; submit from a project directory')
})

t('sbatch, qsub and bsub submit both commands and scripts', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  put(rig, { ...script, plain: 'echo $1\n' })
  const said = async (as: string, ...args: readonly string[]): Promise<readonly unknown[]> => {
    const ran = await rig.call(as, ...args)
    assert.equal([ran.code, ran.err], [0, ''], ran.err)
    const { id, body } = rig.job()
    return [ran.out.replace(decimalOf(id), 'N'), body['script'], body['args']]
  }
  assert.equal(await said('slurm/sbatch', '--parsable', '--wrap=a b'), [
    'N\n',
    '#!/bin/sh\n# This script was created by sbatch --wrap.\n\na b\n',
    [],
  ])
  const exec = '#!/bin/sh\nexec "$@"\n'
  const words = ['-V', '-b', 'y', '-terse', '-cwd', '-N', 'n', 'a', 'b c']
  assert.equal(await said('grid_engine/qsub', ...words), ['N\n', exec, ['a', 'b c']])
  assert.equal(await said('grid_engine/qsub', 'plain', '1'), [
    'Your job N ("plain") has been submitted\n',
    '#!/bin/bash\necho $1\n',
    ['1'],
  ])
  assert.equal(await said('lsf/bsub', '-J', 'n', '-o', 'o', 'a b', 'c'), [
    'Job <N> is submitted to default queue <gridnode>.\n',
    '#!/bin/sh\na b c\n',
    [],
  ])
  const line = async (...typed: readonly string[]): Promise<unknown> =>
    (await said('lsf/bsub', ...typed))[1]
  assert.equal(
    await line('./show', 'a b', "it's", '$HOME', '*.c', '>', 'out'),
    `#!/bin/sh\n./show 'a b' 'it'\\''s' '$HOME' *.c > out\n`,
  )
  const own = await said('torque/qsub', '-F', "'a b' c#1", 'plain')
  assert.equal(own[2], ['a b', 'c#1'])
})

t(
  'bsub ./job.sh warns that the script runs as a command and its #BSUB lines are ignored',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    put(rig, { 'job.sh': '#!/bin/sh\n#BSUB -J a\ntrue\n' })
    const ran = await rig.call('lsf/bsub', './job.sh')
    assert.equal(
      [ran.code, ran.err],
      [
        0,
        'bsub: ./job.sh is run as a command, and its #BSUB lines ' +
          "are ignored; use 'bsub < ./job.sh' to submit a job script\n",
      ],
    )
  },
)

t(
  'SBATCH_* variables override directives, and directives override qsub and bsub defaults',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    put(rig, {
      'slurm.sh': '#!/bin/sh\n#SBATCH -J own -t 10 -c 2 -C ib\ntrue\n',
      'ge.sh': '#!/bin/sh\n#$ -N own -l h_rt=600\ntrue\n',
      'lsf.sh': '#!/bin/sh\n#BSUB -P own\ntrue\n',
      '.sge_request': '# of this directory\n-N late -l h_rt=60\n',
    })
    writeFileSync(join(rig.env['HOME']!, '.sge_request'), '-P theirs -pe smp 3\n')
    const asked = async (as: string, ...args: readonly string[]): Promise<readonly unknown[]> => {
      const ran = await rig.call(as, ...args)
      assert.equal([ran.code, ran.err], [0, ''], ran.err)
      const { body } = rig.job()
      return [body['name'], body['project'], body['queue'], body['cores'], body['walltime_seconds']]
    }
    assert.match((await rig.call('slurm/sbatch', 'slurm.sh')).err, 'line 2: #SBATCH -C')
    Object.assign(rig.env, {
      SBATCH_TIMELIMIT: '20',
      SBATCH_ACCOUNT: 'theirs',
      SBATCH_JOB_NAME: 'x',
      SBATCH_NO_REQUEUE: '',
      GRIDNODE_BATCH_OPTIONS: '--require true --cores 9',
      LSB_DEFAULTQUEUE: 'long',
      LSB_DEFAULTPROJECT: 'theirs',
    })
    assert.equal(await asked('slurm/sbatch', '-J', 'y', 'slurm.sh'), [
      'y',
      'theirs',
      undefined,
      2,
      1_200,
    ])
    assert.equal(await asked('grid_engine/qsub', 'ge.sh'), ['own', 'theirs', undefined, 3, 600])
    assert.equal((await asked('lsf/bsub', '-J', 'z', 'true')).slice(0, 3), ['z', 'theirs', 'long'])
  },
)

t(
  'qsub honors PBS_DPREFIX and job-defaults, and bsub honors BSUB_QUIET and BSUB_STDERR',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    writeFileSync(join(rig.node.directory, 'job-defaults'), '--walltime 2h --project ours\n')
    put(rig, { 'pbs.sh': '#!/bin/sh\n#PBS -N one\n#OTHER -N two -l walltime=60\ntrue\n' })
    const asked = async (as: string, ...args: readonly string[]): Promise<readonly unknown[]> => {
      const ran = await rig.call(as, ...args)
      assert.equal([ran.code, ran.err], [0, ''], ran.err)
      const { body } = rig.job()
      return [body['name'], body['project'], body['walltime_seconds']]
    }
    for (const flavour of ['posix', 'torque']) {
      delete rig.env['PBS_DPREFIX']
      assert.equal(await asked(`${flavour}/qsub`, 'pbs.sh'), ['one', 'ours', 7_200])
      rig.env['PBS_DPREFIX'] = '#OTHER'
      assert.equal(await asked(`${flavour}/qsub`, 'pbs.sh'), ['two', 'ours', 60])
      assert.equal(await asked(`${flavour}/qsub`, '-C', '#PBS', 'pbs.sh'), ['one', 'ours', 7_200])
    }
    rig.env['BSUB_STDERR'] = 'y'
    const loud = await rig.call('lsf/bsub', '-J', 'n', 'true')
    assert.equal([loud.out, loud.err.startsWith('Job <')], ['', true])
    rig.env['BSUB_QUIET'] = ''
    assert.equal(await rig.call('lsf/bsub', '-J', 'n', 'true'), { code: 0, out: '', err: '' })
  },
)

t('the hash of an input file is cached until the file changes', async (ctx) => {
  const [root, home] = [ctx.tmp(), ctx.tmp()]
  for (let i = 0; i < 250; i++) writeFileSync(join(root, `f${i}`), `text ${i}`)
  const terminal = {
    env: { HOME: home },
    cwd: root,
    nowEpochMs: () => Date.now() + 60_000,
  } as unknown as Terminal
  const list = async (): Promise<Record<string, string>> => {
    const manifest = await listDirectory(root, terminal)
    return Object.fromEntries(manifest.files.map(({ path, chunks }) => [path, chunks.join(',')]))
  }
  const first = await list()
  assert.equal([first['f7'], Object.keys(first).length], [sha256Hex('text 7'), 250])
  const folder = join(home, '.cache', 'gridnode', 'hashes')
  for (const name of readdirSync(folder)) {
    const kept = readFileSync(join(folder, name), 'utf8')
    writeFileSync(join(folder, name), kept.replace(sha256Hex('text 7'), sha256Hex('remembered')))
  }
  assert.equal((await list())['f7'], sha256Hex('remembered'))
  writeFileSync(join(root, 'f7'), 'next 7')
  assert.equal((await list())['f7'], sha256Hex('next 7'))
})

t('a task cannot change, delete or create a .gridnodeignore file', async (ctx) => {
  const ignore = { '.gridnodeignore': '/secret\n' }
  for (const left of [{ '.gridnodeignore': '', 'd/.gridnodeignore': '*' }, {}]) {
    const rig = await openUncheckedRig(ctx)
    put(rig, { ...script, ...ignore, secret: 'x', 'd/f': '1' })
    await rig.call('slurm/sbatch', 'job.sh')
    const id = decimalOf(rig.job().id)
    rig.left = { ...script, 'd/f': '2', secret: 'y', ...left }
    assert.match(
      (await rig.call('slurm/sacct', '-nPj', id, '-o', 'State,ExitCode')).out,
      'FAILED|79:0',
    )
    assert.equal(readFileSync(join(rig.cwd, '.gridnodeignore'), 'utf8'), '/secret\n')
    assert.equal(readFileSync(join(rig.cwd, 'secret'), 'utf8'), 'x')
    assert.equal(readFileSync(join(rig.cwd, 'd/f'), 'utf8'), '2')
    assert.equal(existsSync(join(rig.cwd, 'd/.gridnodeignore')), false)
  }
})

t('an incomplete or partly applied result deletes nothing', async (ctx) => {
  const unreturned = { count: 1, files: [{ path: 'b', reason: 'limit' }] }
  for (const [left, tree] of [
    [{}, { unreturned }],
    [{ 'a.gz': 'packed' }, {}],
    [{ edited: 'only copy' }, {}],
  ] as const) {
    const rig = await openUncheckedRig(ctx)
    put(rig, { ...script, '.gridnodeignore': '*.gz\n', a: 'only copy' })
    await rig.call('slurm/sbatch', 'job.sh')
    put(rig, { edited: 'locally' })
    Object.assign(rig, { left: { ...script, ...left }, tree })
    assert.match((await rig.call('slurm/squeue')).err, /not deleted, because .*: a$/m)
    assert.equal(readFileSync(join(rig.cwd, 'a'), 'utf8'), 'only copy')
  }
})

t('results do not recreate a directory that was renamed', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  put(rig, script)
  await rig.call('slurm/sbatch', 'job.sh')
  renameSync(rig.cwd, join(ctx.tmp(), 'moved'))
  rig.left = { ...script, result: 'r', stdout: 'out' }
  assert.match((await rig.call('slurm/squeue')).err, `${rig.cwd} no longer exists`)
  assert.equal(existsSync(rig.cwd), false)
})

t(
  'a job does not receive the earlier content of an output file that Slurm truncates',
  async (ctx) => {
    const rig = await openUncheckedRig(ctx)
    put(rig, { 'log/a.out': 'old', err: 'old' })
    const options = ['-J', 'a', '-o', 'log/%x.out', '-e', 'err', '--wrap', 'true']
    await rig.call('slurm/sbatch', ...options)
    assert.equal(sent(rig), {})
    await rig.call('slurm/sbatch', '--open-mode=append', ...options)
    assert.equal(Object.keys(sent(rig)), ['err', 'log/a.out'])
  },
)

t('tasks share a numbered directory unless each would have chosen its own name', async (ctx) => {
  const rig = await openUncheckedRig(ctx)
  await rig.call('slurm/sbatch', '--wrap', 'mkdir -p exp1; ./fit')
  const names = ['exp1', 'lr0.001', 'chr1', 'version_0']
  rig.left = ['a', 'b'].map((task) =>
    Object.fromEntries(
      names.flatMap((name) => [task, 'args'].map((one) => [`${name}/${one}`, task])),
    ),
  )
  await rig.call('slurm/squeue')
  assert.equal(
    names.filter((name) => !existsSync(join(rig.cwd, name, 'b'))),
    ['version_0'],
  )
})

t('a job that moves or removes its own output file gets a note in that file', async (ctx) => {
  for (const [script, pattern, isNoted] of [
    ['mv run-$SLURM_JOB_ID.out logs', 'run-%j.out', true],
    ['rm -f *.out', 'run.out', true],
    ['rm -f old/*.out *.tmp $(tool).out', 'run.out', false],
  ] as const) {
    const rig = await openUncheckedRig(ctx)
    await rig.call('slurm/sbatch', '-o', pattern, '--wrap', script)
    rig.left = {}
    await rig.call('slurm/squeue')
    const name = readdirSync(rig.cwd).find((one) => one.startsWith('run'))!
    const text = readFileSync(join(rig.cwd, name), 'utf8')
    assert.equal([script, text.includes('its own output files')], [script, isNoted])
  }
})
