// Tests that files with secrets stay at the home, and that the user learns what leaves.

import { execFileSync } from 'node:child_process'
import { statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { openInspection } from '../../../../cli/submit/secrets/inspect-files.ts'
import { assert, suite } from '../../../harness.ts'
import { sent } from '../../compat/batch/submit-rig.ts'
import { shareBench } from '../share/share-bench.ts'
import { venv } from '../software/software-bench.ts'
import { ordinaryFiles, secretFiles, tokenOf } from './secret-samples.ts'

const t = suite('secrets in the files of a job')
const token = tokenOf('ghp_', 36)

const below = (directory: string, files: Readonly<Record<string, string>>) =>
  Object.fromEntries(Object.entries(files).map(([name, text]) => [`${directory}/${name}`, text]))

type Bench = Awaited<ReturnType<typeof shareBench>>

function packedFiles({ archive }: Bench): string[] {
  const names = execFileSync('tar', ['-ti'], { input: archive(), encoding: 'utf8' }).split('\n')
  return names
    .filter((name) => /[^/]$/.test(name))
    .map((name) => `~/${name}`)
    .toSorted()
}

/** The files of a repository are offered only to a job that runs git. */
const git = 'cd / && git status'

for (const [route, directory, command, ...args] of [
  ['the batch directory', '~/job', 'sbatch', '--wrap', git],
  ['an --in directory', '~/job/d', 'submit', '--in', 'd', '--', 'true'],
  ['a root', '@/scratch/d', 'sbatch', '--wrap', `tool @/scratch/d; ${git}`],
  ['a layer', '~/d', 'submit', '--share', '~/d,readonly', '--', 'true'],
] as const) {
  t(`exactly the files with a secret are withheld from ${route}, and are named`, async (ctx) => {
    const bench = await shareBench(ctx, below(directory, { ...secretFiles, ...ordinaryFiles }))
    const { files, layers, err, place } = await bench.submit(command, ...args)
    // [SUPPLY-1] Only the batch jobs run git.
    const isSent = (path: string) => command === 'sbatch' || !path.includes('/.git/')
    const expected = Object.keys(below(directory, ordinaryFiles)).filter(isSent).toSorted()
    assert.equal([layers.length > 0 ? packedFiles(bench) : files, place], [expected, 'anywhere'])
    const words = err.split(/[\s,;]+/)
    assert.equal(
      Object.keys(below(directory, secretFiles)).filter(
        (one) => isSent(one) && !words.includes(one),
      ),
      [],
    )
  })
}

t('neither a link nor UTF-16 hides a secret', async (ctx) => {
  const bench = await shareBench(ctx, {
    '~/job/.secrets/a': 'PASSWORD=winter',
    '~/job/file': '-> .secrets/a',
    '~/job/directory': '-> .secrets',
    '~/job/outside': '-> ~/d/a',
    '~/d/a': token,
    '~/job/wide': Buffer.from(`\ufeff${token}`, 'utf16le'),
  })
  assert.equal((await bench.wrap('true')).files, [])
})

t('a job that imports a file with a token runs at its home, with all of its files', async (ctx) => {
  const layout = {
    '~/data/a': '',
    '~/job/hub.py': `login("${token}")\nopen("~/data/a")\n`,
    '~/job/train.py': 'import hub\n',
  }
  const bench = await shareBench(ctx, layout, { homeAccess: 'sandbox' })
  const { files, place, err } = await bench.wrap('python3 train.py')
  assert.equal([files, place], [Object.keys(layout), 'home'])
  assert.match(err, '~/job/hub.py may contain credentials')
  const remote = await bench.submit('submit', '--sites', 'b.example', '--', 'python3', 'hub.py')
  assert.ok(!remote.files.includes('~/job/hub.py'))
  assert.match(remote.err, /warning: .*hub.py may contain credentials/)
})

t("only a Parsl worker gets its run's keys, and no other credential", async (ctx) => {
  const key = `curve\n    secret-key = "${tokenOf('', 40)}"\n`
  const keys = { 'client.key_secret': key, 'server.key_secret': key }
  const bench = await shareBench(ctx, {
    ...below('~/job/000', keys),
    ...below('~/job/001', { ...keys, 'other.key_secret': key }),
    '~/job/002/client.key_secret': '-> ../001/other.key_secret',
  })
  // These are the modes that Parsl sets.
  execFileSync('chmod', ['-R', 'go=', bench.absolute('~/job/001')])
  const sent = async (program: string, run: string) => {
    const command = `${program} --cert_dir ${bench.absolute(`~/job/${run}`)}`
    return (await bench.wrap(`work() { ${command}; }; for n in $(seq 2); do work & done`)).files
  }
  assert.equal(await sent('process_worker_pool.py', '001'), Object.keys(below('~/job/001', keys)))
  assert.equal(await sent('process_worker_pool.py', '002'), [])
  assert.equal(await sent('other.py', '001'), [])
})

t('[SUPPLY-10] a worker of Toil gets its private job store, without the variables', async (ctx) => {
  const variables = 'files/shared/environment.pickle'
  const files = { [variables]: 'DB_PW\0winter', 'jobs/instance-a/job': '' }
  const bench = await shareBench(ctx, { ...below('~/job/store', files), '~/job/own/a/notes': '' })
  for (const path of ['~/job/store/jobs/instance-a', '~/job/own/a'])
    execFileSync('chmod', ['go=', bench.absolute(path)])
  const filesOf = async (program: string, store: string, ...options: string[]) =>
    (await bench.wrap(`exec ${program} root file:${bench.absolute(store)} instance-a`, ...options))
      .files
  assert.equal(
    await filesOf('_toil_worker', '~/job/store'),
    Object.keys(below('~/job/store', files)),
  )
  const [, input] = Object.entries(sent(bench.rig)).find(([path]) => path.endsWith(variables))!
  const code = 'import pickle, sys; print(pickle.loads(sys.stdin.buffer.read()))'
  assert.equal(String(execFileSync('python3', ['-c', code], { input })), '{}\n')
  assert.equal(input, '}.'.padEnd(files[variables].length))
  assert.equal(await filesOf('_toil_worker', '~/job/store', '--export=NONE'), [])
  assert.equal(await filesOf('_toil_worker', '~/job/own'), [])
  assert.equal(await filesOf('other', '~/job/store'), [])
  symlinkSync('store', bench.absolute('~/job/link'))
  for (const store of ['~/job/store', '~/job/link']) {
    await filesOf('_toil_worker', store)
    assert.ok(!Object.values(sent(bench.rig)).join().includes('winter'), store)
  }
})

t('--in FILE sends a file with a token, and says so', async (ctx) => {
  const bench = await shareBench(ctx, { '~/job/d/a': token })
  const { files, err } = await bench.submit('submit', '--in', 'd', '--in', 'd/a', '--', 'true')
  assert.equal(files, ['~/job/d/a'])
  assert.equal(err, 'note: sent as named inputs, but may contain credentials: ~/job/d/a\n')
})

t(
  'an environment keeps its packages, loses its logins, and stays if its activation has a token',
  async (ctx) => {
    const [code, login] = ['~/env/lib/python3.11/site-packages/a.py', '~/env/pip.conf']
    const bench = await shareBench(ctx, {
      ...venv('~/env', '/usr/bin/python3'),
      [code]: token,
      [login]: token,
    })
    const { place } = await bench.wrap('. ~/env/bin/activate')
    const packed = packedFiles(bench)
    assert.equal([place, packed.includes(code), packed.includes(login)], ['anywhere', true, false])
    writeFileSync(bench.absolute('~/env/bin/activate'), `export A=${token}\n`)
    assert.equal((await bench.wrap('. ~/env/bin/activate')).place, 'home')
  },
)

t('a file is read again only if its version or the kind of its name changes', (ctx) => {
  const root = ctx.tmp()
  const terminal = { env: { HOME: ctx.tmp() }, nowEpochMs: () => Date.now() + 60_000 }
  const paths = Array.from({ length: 200 }, (_, at) => `${root}/${at}`)
  const write = (path: string, text: string): void => {
    writeFileSync(path, text.padEnd(token.length))
    utimesSync(path, 1, 1)
  }
  for (const path of paths) write(path, '')
  const before = statSync(`${root}/0`, { bigint: true })
  {
    using first = openInspection(root, terminal, [])
    assert.ok(!paths.some((path) => first.secretOf(path)))
  }
  do write(`${root}/0`, token)
  while (statSync(`${root}/0`, { bigint: true }).ctimeNs === before.ctimeNs)
  write(`${root}/.env`, token)
  using second = openInspection(root, terminal, [])
  assert.equal(
    [
      second.secretOf(`${root}/0`, before),
      second.secretOf(`${root}/0`),
      second.secretOf(`${root}/.env`, before),
    ],
    [undefined, 'token', 'token'],
  )
})

t('--share FILE sends a file with a token, also as part of a layer', async (ctx) => {
  const bench = await shareBench(ctx, { '~/job/a': token, '~/job/b': token, '~/d/c': token })
  bench.rig.env['GRIDNODE_SHARE'] = bench.absolute('a:~/d,readonly:~/d/c')
  const { files, place } = await bench.wrap('cat a')
  assert.equal([files, packedFiles(bench), place], [['~/job/a'], ['~/d/c'], 'anywhere'])
})

t('a token in the job script itself causes a warning', async (ctx) => {
  const bench = await shareBench(ctx, {})
  assert.match((await bench.wrap(`tool ${token}`)).err, /warning: the job script .* credentials/)
})
