// Tests the contents of a running site's backup.

import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { backUp } from '../../../node/site/backup.ts'
import { readLastBackup } from '../../../node/site/last-backup.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('backup of a site')

t('contains the config, keys and templates, but not the root key or other files', async (ctx) => {
  const [directory, target] = [ctx.tmp(), join(ctx.tmp(), 'copy')]
  const kept = [
    'gridnode.toml',
    'keys/log.key',
    'job-defaults',
    'templates/count.sh',
    'own-templates/ada.json',
    'own-choices/ada.json',
    'sign-on-subjects/ada.sha256',
  ]
  for (const path of [...kept, 'keys/root.key', 'chunks/ab', 'login-links.json']) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), path)
  }
  symlinkSync(join(directory, 'job-defaults'), join(directory, 'templates/linked.sh'))
  const store = {
    get: async () => undefined,
    async copyTo(path: string) {
      mkdirSync(path, { recursive: true })
      return { commits: 7, records: 3 }
    },
  }
  const repeated = [backUp({ directory, store, target }), backUp({ directory, store, target })]
  assert.equal(await Promise.all(repeated), [3, 3])
  assert.equal(
    kept.map((path) => readFileSync(join(target, path), 'utf8')),
    kept,
  )
  assert.equal(
    ['keys/root.key', 'chunks', 'login-links.json'].map((path) => existsSync(join(target, path))),
    [false, false, false],
  )
  const paths = ['', ...readdirSync(target, { recursive: true, encoding: 'utf8' })]
  assert.ok(paths.includes('templates/linked.sh'))
  assert.equal(
    paths.filter((path) => (statSync(join(target, path)).mode & 0o077) !== 0),
    [],
  )
  assert.equal(readLastBackup(directory)?.target, target)
})

t(
  "is refused if it would leave less than the minimum free space on the database's disk",
  async (ctx) => {
    const disk = ctx.tmp()
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=70m', 'tmpfs', disk]).status !== 0) {
      ctx.skip('needs root to mount a file system')
    }
    ctx.after(() => spawnSync('umount', ['--lazy', disk]))
    const [directory, target] = [join(disk, 'site'), join(disk, 'backup')]
    mkdirSync(join(directory, 'db'), { recursive: true })
    writeFileSync(join(directory, 'db', '000005.ldb'), Buffer.alloc(4 * 2 ** 20))
    const copyTo = () => Promise.reject(new Error('the copy has started'))
    const store = { copyTo, get: copyTo }
    await assert.rejects(backUp({ directory, store, target }), /a backup of 4 MiB would leave less/)
  },
)
