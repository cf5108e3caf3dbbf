// Tests that a compiled locale travels with a job, and works at a node that lacks it.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { localeFiles, sentLocales } from '../../../cli/submit/share/sent-locale.ts'
import { installRecorder, recorderPrefix } from '../../../node/host/lookups/recorder.ts'
import { assert, suite } from '../../harness.ts'
import { openRig } from '../compat/batch/submit-rig.ts'

const t = suite('the locale of a job')

t('[HOST-9] all locales of the variables are sent, unless they are C', () => {
  for (const [env, locales] of [
    [{ LANG: 'en_US.UTF-8', LC_TIME: 'C.UTF-8' }, ['en_US.UTF-8']],
    [{ LANG: 'en_US.UTF-8', LC_TIME: 'sv_SE.UTF-8' }, ['en_US.UTF-8', 'sv_SE.UTF-8']],
    [{ LANG: 'sv_SE.UTF-8', LC_ALL: 'C' }, undefined],
    [{ LANG: 'sv_SE/../..' }, undefined],
  ] as const) {
    assert.equal(sentLocales(env).locales, locales)
  }
})

t('[HOST-9] a job that cannot return gets its time zone', async (ctx) => {
  const rig = await openRig(ctx)
  await rig.call('slurm/sbatch', '--wrap', 'date')
  assert.match(JSON.stringify(rig.job().body['environment']), '"name":"TZ"')
})

t('[HOST-9] a task uses the locale from the archive of its home', async (ctx) => {
  if (!existsSync('/usr/share/i18n/locales/sv_SE')) ctx.skip('needs the sources of locales')
  const [prefix, root, name] = [ctx.tmp(), ctx.tmp(), 'sv_SE.ISO-8859-1']
  mkdirSync(`${prefix}/usr/lib/locale`, { recursive: true })
  execFileSync('localedef', [`--prefix=${prefix}`, '-i', 'sv_SE', '-f', 'ISO-8859-1', name])
  for (const [path, content] of localeFiles(
    { root, locales: [name] },
    `${prefix}/usr/lib/locale`,
  )) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content)
  }
  await installRecorder(root)
  const script = 'date -d 2020-01-07 +%A; printf %.1f 1; echo; locale 2>&1 >/dev/null'
  const options = {
    cwd: root,
    env: { PATH: '/usr/bin:/bin', LANG: name },
    encoding: 'utf8',
  } as const
  const out = execFileSync('env', [...recorderPrefix, '/bin/bash', '-c', script], options)
  assert.equal(out, 'tisdag\n1,0\n')
})
