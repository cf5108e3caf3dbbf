// Tests which files count as using a variable that was withheld from a job.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { mentionedIn, usedVariable } from '../../../cli/results/check/misses/withheld-variables.ts'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('withheld variables')

t('[VAR-14] a text mentions a variable by its name in any case, or by its prefix', () => {
  const mentions = (text: string) => mentionedIn(text, [{ name: 'APP_DB_KEY' }]) !== undefined
  const using = ['$APP_DB_KEY', 'app_db_key: str', "prefix='APP_'", '\0APP_DB_\0', '\0zAPP_DB_KEYc']
  assert.equal(using.filter(mentions), using)
  assert.equal(['$APP_DB_KEYS', 'MY_APP_DB_KEY', '"APP_NAME"'].filter(mentions), [])
})

t("[VAR-14] only a library may mention a service's token, and only opened files count", (ctx) => {
  const [own, layer] = [join(ctx.tmp(), 'run.py'), join(ctx.tmp(), 'env')]
  const library = join(layer, 'hub.py')
  mkdirSync(layer)
  for (const path of [own, library]) writeFileSync(path, 'getenv("HF_TOKEN")')
  const found = (kind: 'opened' | 'examined', path: string, more = {}) =>
    usedVariable(fileUsesOf([{ kind, path }]), [{ name: 'HF_TOKEN', ...more }], {
      layers: [layer],
      home: '/',
    })?.path
  const token = { isToken: true }
  assert.equal([found('opened', own, token), found('opened', library)], [own, library])
  assert.equal([found('opened', library, token), found('examined', own)], [undefined, undefined])
})

t('[VAR-14] the common words of the C library are no variables', () => {
  const mapped = readFileSync('/proc/self/maps', 'utf8').match(/\/\S+\/(libc\.so|ld-linux)\S+/g)!
  const uses = fileUsesOf([...new Set(mapped)].map((path) => ({ kind: 'opened', path })))
  const found = (...names: string[]) =>
    usedVariable(
      uses,
      names.map((name) => ({ name })),
      { layers: [], home: '/' },
    )?.name
  assert.equal(
    [found('TOKEN', 'PASSWORD', 'SECRET', 'KEY'), found('LOCPATH')],
    [undefined, 'LOCPATH'],
  )
})
