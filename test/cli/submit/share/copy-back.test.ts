// Tests that a host can change only the paths to which a job's results return.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { rootsDirectory } from '../../../../protocol/rules/jobs/roots.ts'
import { assert, suite } from '../../../harness.ts'
import { sent as sentTexts } from '../../compat/batch/submit-rig.ts'
import { venv } from '../software/software-bench.ts'
import { shareBench } from './share-bench.ts'

const t = suite('copy-back outside the job directory')

/** The rig's results have no record. */
async function uncheckedBench(...args: Parameters<typeof shareBench>) {
  const bench = await shareBench(...args)
  bench.rig.env['GRIDNODE_BATCH_CHECK'] = 'off'
  bench.rig.env['GRIDNODE_SHARE'] = '.'
  return bench
}

const layout = {
  ...venv('~/env', '/usr/bin/python3'),
  '~/.bashrc': '# own',
  '~/other/kept': 'own',
  '@/scratch/out/old': 'own',
}
const script = '~/env/bin/python >@/scratch/out/new'

const protectedPaths = [
  '@/elsewhere/f',
  '~/other/kept',
  '~/.ssh/config',
  '~/.bashrc',
  '~/bin/ls',
  '~/env/bin/pip',
]

for (const [share, paths] of [
  ['', protectedPaths],
  ['~/', protectedPaths.filter((path) => path !== '~/other/kept')],
] as const) {
  t(
    `a result outside the writable paths is reported and not written${share && ', with the home directory shared'}`,
    async (ctx) => {
      const { rig, absolute, wrap, call } = await uncheckedBench(ctx, layout, {
        cwd: '@/scratch/job',
      })
      const contentOf = (path: string) =>
        existsSync(absolute(path)) && readFileSync(absolute(path), 'utf8')
      const before = paths.map(contentOf)
      if (share) rig.env['GRIDNODE_SHARE'] += `:${absolute(share)}`
      await wrap(script)
      const written = [...paths, '@/scratch/out/new'].map((path) => [
        rootsDirectory + absolute(path),
        'host',
      ])
      rig.left = Object.fromEntries(written) as Record<string, string>
      const { err } = await call('squeue', '-h')
      assert.equal([paths.map(contentOf), contentOf('@/scratch/out/new')], [before, 'host'], err)
      assert.match(err, `the job does not name (see --share): ${paths.slice(0, 5).join(', ')}`)
      assert.equal(['@/elsewhere', '~/bin', '~/.ssh'].map(absolute).filter(existsSync), [])
    },
  )
}

t("a job's deletions are applied only within its writable paths", async (ctx) => {
  const { rig, absolute, wrap, call } = await uncheckedBench(ctx, layout)
  await wrap(`${script}; rm @/scratch/out/old; cat @/scratch/out/old`)
  rig.left = {}
  await call('squeue', '-h')
  const missing = Object.keys(layout).filter(
    (path) => !path.endsWith('python') && !existsSync(absolute(path)),
  )
  assert.equal(missing, ['@/scratch/out/old'])
})

t('a host cannot overwrite programs and start-up files that the job only runs', async (ctx) => {
  const own = { '~/bin/tool': '#!/bin/sh\n', '~/.cargo/env': '', '~/dotfiles/bashrc': '' }
  const links = { '~/.bashrc': '-> dotfiles/bashrc', '~/dotfiles/a': '' }
  const { rig, absolute, wrap, call } = await uncheckedBench(
    ctx,
    { ...own, ...links },
    { cwd: '@/scratch/job' },
  )
  await wrap('. ~/.cargo/env; ~/bin/tool ~/dotfiles/a')
  const paths = [...Object.keys(own), '~/bin/ssh']
  rig.left = Object.fromEntries(paths.map((path) => [rootsDirectory + absolute(path), 'host']))
  rig.directories = [rootsDirectory + absolute('~/.profile/.gridnodeignore')]
  const { err } = await call('squeue', '-h')
  assert.match(err, `the job does not name (see --share): ${paths.join(', ')}`)
  assert.equal(
    Object.keys(own).map((path) => readFileSync(absolute(path), 'utf8')),
    Object.values(own),
  )
  assert.equal(['~/bin/ssh', '~/.profile'].map(absolute).filter(existsSync), [])
})

t(
  'gridnode submit copies back results outside the job directory, but not those inside it',
  async (ctx) => {
    const script = '#!/bin/sh\n#SBATCH -t 1\ncat state; date >~/out/r\n'
    const layout = { '~/job/state': 'own', '~/job/job.sh': script, '~/out/old': '' }
    const { rig, absolute, submit, call } = await uncheckedBench(ctx, layout)
    await submit('submit', 'job.sh')
    rig.left = { state: 'host', [rootsDirectory + absolute('~/out/r')]: 'host' }
    await call('squeue', '-h')
    const contents = ['~/job/state', '~/out/r'].map((path) => readFileSync(absolute(path), 'utf8'))
    assert.equal(contents, ['own', 'host'])
  },
)

t(
  'a directory that the job removes is not a mount point, and its parent stays protected',
  async (ctx) => {
    const { rig, absolute, wrap, call } = await uncheckedBench(ctx, { '@/scratch/data/f': 'own' })
    await wrap('tar cf a.tar @/scratch/data; rm -r @/scratch/data')
    const { directories } = rig.job().body['roots'] as { directories: string[] }
    assert.ok(directories.includes(absolute('@/scratch')), directories.join())
    rig.left = [{}, { [rootsDirectory + absolute('@/scratch/new')]: 'host' }]
    await call('squeue', '-h')
    assert.equal(readdirSync(absolute('@/scratch')), [])
  },
)

t(
  "R's start-up files are sent unless they have a secret, and a host cannot replace them",
  async (ctx) => {
    const files = { '~/.Renviron': 'CUTOFF=0.01\n', '~/.Rprofile': 'options(digits=12)\n' }
    const { rig, absolute, wrap, call } = await uncheckedBench(ctx, files)
    const sent = await wrap('Rscript -e 1')
    assert.equal([sent.files, sent.roots?.home], [Object.keys(files), '~'], sent.err)
    rig.left = { [rootsDirectory + absolute('~/.Rprofile')]: 'host' }
    await call('squeue', '-h')
    assert.equal(
      Object.keys(files).map((path) => readFileSync(absolute(path), 'utf8')),
      Object.values(files),
    )
    const secret = await uncheckedBench(ctx, {
      '~/.Renviron': 'CENSUS_API_KEY=4f9a1c77e02b5d3866aa\n',
    })
    const kept = await secret.wrap('Rscript -e 1')
    assert.equal([kept.files, kept.place], [[], 'home'], kept.err)
  },
)

t("git's settings are sent to a job that may run it, without their logins", async (ctx) => {
  const name = '[user]\n\tname = Ada\n[credential]\n\thelper = store\n'
  const sentBy = async (script: string, files: Record<string, string>) => {
    const repository = { '~/job/.git/HEAD': 'ref: refs/heads/main\n' }
    const { wrap, rig } = await shareBench(ctx, { ...repository, '~/.gitconfig': name, ...files })
    const { files: sent, place } = await wrap(script)
    assert.ok(place !== 'home')
    const [, text] = Object.entries(sentTexts(rig)).find(([path]) => path.endsWith('.gitconfig'))!
    assert.equal(text.replace('[sendemail]', '').replace('[http]', '').trim(), name.trim())
    return sent.filter((path) => path.startsWith('~/.'))
  }
  assert.equal(await sentBy('git describe', { '~/.config/git/ignore': 'a\n' }), [
    '~/.config/git/ignore',
    '~/.gitconfig',
  ])
  for (const login of [
    '[sendemail]\n\tsmtpPass = hunter\n',
    '[http]\n\textraHeader = Cookie: a\n',
    '[url "https://abc@example.org/"]\n\tinsteadOf = x:\n',
  ])
    assert.equal(
      await sentBy('git describe', { '~/.gitconfig': name + login }),
      ['~/.gitconfig'],
      login,
    )
})
