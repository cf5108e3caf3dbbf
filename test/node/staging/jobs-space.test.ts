// Tests the check of `staging.jobs` on a file system that has run out of inodes.

import { spawnSync } from 'node:child_process'
import { assert, suite } from '../../harness.ts'

const t = suite('space for job directories')
const module = new URL('../../../node/staging/jobs-space.ts', import.meta.url).href
const program = `
  import { rmSync, writeFileSync } from 'node:fs'
  import { openJobsSpace } from ${JSON.stringify(module)}
  const directory = process.argv[1]
  const space = openJobsSpace(directory)
  const show = async () => console.log((await space.check()).fault ?? 'usable')
  await show()
  let files = 0
  try {
    for (;; files++) writeFileSync(directory + '/' + files, '')
  } catch {}
  await show()
  for (const count of [10, 500]) {
    for (let left = count; left > 0; left--) rmSync(directory + '/' + --files)
    await show()
  }
`

t('a directory with few or no free inodes can hold no task, until files are deleted', (ctx) => {
  const directory = ctx.tmp()
  const mount = 'mount -t tmpfs -o size=1g,nr_inodes=1000 jobs "$0" && exec "$@"'
  const within = (...argv: string[]) =>
    spawnSync('unshare', ['-rm', 'sh', '-c', mount, directory, ...argv], { encoding: 'utf8' })
  if (within('true').status !== 0) ctx.skip('needs user and mount namespaces')
  const { stdout, stderr } = within(
    process.execPath,
    '--input-type=module',
    '-e',
    program,
    directory,
  )
  const fault =
    `the job directory ${directory} (staging.jobs) has fewer than 256 free inodes; delete ` +
    'files on its file system'
  assert.equal(stdout.trim().split('\n'), ['usable', fault, fault, 'usable'], stderr)
})
