// Tests the documented installations with npm on a machine without a compiler: from the package file
// and from git, into folders with a space in their names. Each then connects two clusters that have
// no compiler either. The tests build on each other. installations.ts tests the other commands of a clone.

import { chmodSync, chownSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { compilerFor, machines } from '../../node/system/c-programs.ts'
import { openOwnAccounts } from '../campus/remote/own-accounts.ts'
import { requiredFiles } from '../cli/build/required-files.ts'
import { read } from '../docs/pages.ts'
import { assert, eventually, sharedFixture, suite } from '../harness.ts'
import { installWithNpm, repositoryOf, run, runsTheDemo, version } from '../manual/fresh-clone.ts'
import { compilers, crossCompilers, withoutPrograms } from '../manual/without-programs.ts'

const t = suite('npm package')
const nobody = 65_534
const cause = /installation was built without the recorder.*needs a C compiler.*package file/
let repository: string
let top: string

const prefixOf = (source: 'git' | 'file'): string => join(top, `from ${source}`)

t.before((ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root, to create namespaces and accounts')
  ;[repository, top] = [repositoryOf(ctx), ctx.tmp()]
  chmodSync(top, 0o755)
})

t('a release file is refused with the package of the missing compiler', (ctx) => {
  const refusal = (hidden: RegExp, command: string): string =>
    run('sh', ['-c', `! ${command} 2>&1`], {
      cwd: repository,
      within: withoutPrograms(ctx, hidden),
    })
  for (const script of ['archive', 'packages'])
    assert.match(refusal(compilers, `npm run ${script}`), /the recorder .*gcc and libc6-dev;/)
  const other = machines.map((one) => compilerFor(one)).find(({ command }) => command !== 'cc')
  assert.match(refusal(crossCompilers, 'npm pack'), other!.packages)
  assert.equal(
    run('sh', ['-c', 'find . dist -maxdepth 1 -name "gridnode*"'], { cwd: repository }),
    '',
  )
})

t('installs from the package file without scripts, and runs as another user', (ctx) => {
  const program = installWithNpm('file', { repository, prefix: prefixOf('file') })
  const files = run('tar', ['-tzf', `gridnode-${version}.tgz`], { cwd: repository }).split('\n')
  const { packages } = JSON.parse(read('package-lock.json')) as {
    packages: Record<string, { inBundle?: boolean }>
  }
  const bundled = Object.keys(packages).filter((path) => packages[path]?.inBundle)
  const others = files
    .filter((path) => !bundled.some((directory) => path.startsWith(`package/${directory}/`)))
    .filter((path) => /\.tsx?$|\/test\/|node_modules/.test(path))
  assert.equal(others, [], 'the package contains only run-time files')
  for (const path of requiredFiles(machines)) assert.ok(files.includes(`package/${path}`), path)
  assert.equal(run(program, ['version'], { cwd: '/' }), `gridnode ${version}\n`)
  const withoutNode = { cwd: '/', env: { PATH: '/usr/bin:/bin' } }
  assert.equal(run(program, ['version'], withoutNode), `gridnode ${version}\n`)
  const home = join(top, 'a home')
  mkdirSync(home)
  chownSync(home, nobody, nobody)
  const asNobody = ['setpriv', `--reuid=${nobody}`, `--regid=${nobody}`, '--clear-groups']
  const within = [...withoutPrograms(ctx, compilers), ...asNobody]
  const place = { cwd: home, env: { HOME: home, TMPDIR: home }, within }
  runsTheDemo(run(program, ['demo'], place), 'gridnode demo')
  assert.equal(
    readdirSync(home).filter((name) => !name.startsWith('.')),
    [],
    'no files are left behind',
  )
  const wrappers =
    '"$0" compat --dir site bin 2>&1; test -x "${0%/*}"/../lib/node_modules/*/lib/client-$(uname -m)'
  assert.notMatch(run('sh', ['-ec', wrappers, program], place), 'warning')
})

t('installs globally from git, and names what it lacks', (ctx) => {
  const [cwd, within] = [ctx.tmp(), withoutPrograms(ctx, compilers)]
  const program = installWithNpm('git', { repository, prefix: prefixOf('git'), within })
  const shell = (script: string): string => run('sh', ['-ec', script, program], { cwd, within })
  // This needs the native modules.
  assert.match(
    shell('"$0" init --dir site --scheduler none --found physics a.example'),
    'federation physics founded',
  )
  assert.match(
    shell('! "$0" compat --dir site --drmaa bin 2>&1'),
    /--drmaa needs a C compiler .*gcc/,
  )
  assert.equal(readdirSync(cwd), ['site'])
  assert.match(
    shell('"$0" compat --dir site bin 2>&1'),
    /slower: .*without the command client.*package file/,
  )
})

const ownAccounts = sharedFixture(async (ctx) => {
  const centers = await openOwnAccounts(ctx)
  const { laptop, alpha, beta } = centers
  beta.user('ada').write('.ssh/authorized_keys', alpha.user('ada').read('.ssh/authorized_keys'))
  await laptop.run('mkdir bin; ln -s /usr/bin/* bin; rm bin/cc bin/*gcc*')
  await laptop.run('ln -sf /opt/gridnode/node_modules/.bin/node bin')
  return centers
})

/** Copies an installation to the laptop, and returns the command that connects with it. */
async function connectWith(source: 'git' | 'file'): Promise<string> {
  const { laptop } = await ownAccounts()
  run('cp', ['-aT', prefixOf(source), laptop.path(source)], { cwd: '/' })
  return `env PATH=$HOME/bin ${source}/bin/gridnode sites connect alpha beta`
}

/** Runs `work` while both sites are up and have tested their nodes. Returns the command's output. */
async function whileConnected(command: string, work: () => Promise<void>): Promise<string> {
  const { laptop } = await ownAccounts()
  await laptop.run(`setsid ${command} </dev/null >screen 2>&1 & echo $! >pid`)
  for (const host of ['alpha', 'beta']) {
    const tested = new RegExp(`${host}: \\d+ of \\d+ test jobs passed`)
    await eventually(
      () => (assert.match(laptop.read('screen'), tested, laptop.read('screen')), true),
    )
  }
  await work()
  await laptop.run('pid=$(cat pid); kill $pid; while kill -0 $pid; do sleep 0.1; done')
  return laptop.read('screen')
}

t('[CONNECT-6] the installation from git changes no cluster, unless that is forced', async () => {
  const centers = await ownAccounts()
  const command = await connectWith('git')
  const { code, err } = await centers.laptop.attempt(`setsid -w ${command}`)
  assert.equal(code, 1)
  assert.match(err, cause)
  assert.match(err, /beta: .*a login finds no cc/)
  for (const site of [centers.alpha, centers.beta])
    assert.equal(await site.user('ada').run('find ~ $SCRATCH -name "*gridnode*"'), '')

  const screen = await whileConnected(`${command} --force`, async () => {
    const { out } = await centers.beta.user('ada').attempt('~/.gridnode/bin/gridnode health')
    assert.match(out.replaceAll(/\s+/g, ' '), cause)
  })
  assert.match(screen, new RegExp(`tasks cannot be recorded.*${cause.source}`))
  assert.notMatch(screen, /ptrace|seccomp/)
})

t('the package file connects the clusters, and a waiting job runs at the other', async () => {
  const ada = (await ownAccounts()).alpha.user('ada')
  ada.write(
    'project/job.sh',
    '#!/bin/bash\n#SBATCH -t 20 --mem=100M\necho $GRIDNODE_SITE $(cat in) >out\n',
  )
  ada.write('project/in', 'ACGT\n')
  const screen = await whileConnected(await connectWith('file'), async () => {
    await ada.run('sbatch -N 2 --exclusive -t 600 -o /dev/null --wrap "sleep infinity"')
    await ada.run('~/.gridnode/bin/sbatch job.sh', { cwd: 'project' })
    await eventually(() => ada.exists('project/out') && ada.read('project/out') === 'beta ACGT\n')
  })
  assert.notMatch(screen, /built without|cannot be recorded/)
})
