// Tests when a layer is packed.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context } from '../../../../cli/base/command.ts'
import { openInspection } from '../../../../cli/submit/secrets/inspect-files.ts'
import { listLayer } from '../../../../cli/submit/share/list-layer.ts'
import { uploadLayer } from '../../../../cli/submit/share/pack-layer.ts'
import type { PathRules } from '../../../../cli/submit/share/path-rules.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('read-only archives of software')
const software = { label: '', isSoftware: true, omitted: [], nested: [], bytesMax: 2 ** 20 }
const rules: PathRules = {
  home: '/home/ada',
  isIgnored: () => false,
  isResult: () => false,
  isEarlyDirectory: () => false,
  privacyOf: () => undefined,
  inspect: (root) => openInspection(root, { env: {}, nowEpochMs: () => 0 }, []),
  namesOf: (path) => [path],
  isDeclared: () => false,
}

t("Python bytecode is packed, but only a source change alters the archive's cache key", (ctx) => {
  const path = ctx.tmp()
  const request = { ...software, path }
  writeFileSync(join(path, 'tool.py'), 'value = 1\n')
  const { key } = listLayer(request, rules)!
  mkdirSync(join(path, '__pycache__'))
  writeFileSync(join(path, '__pycache__/tool.cpython-312.pyc'), 'compiled')
  const imported = listLayer(request, rules)!
  assert.equal([imported.key, imported.names.length], [key, 4])
  writeFileSync(join(path, 'tool.py'), 'value = 22\n')
  assert.ok(listLayer(request, rules)!.key !== key)
})

t('a conda base has one cache key, whichever of its environments a job uses', (ctx) => {
  const path = ctx.tmp()
  const [a, b] = [join(path, 'envs/a'), join(path, 'envs/b')]
  for (const one of [a, b]) mkdirSync(join(one, 'bin'), { recursive: true })
  const request = { ...software, path, omitted: [join(path, 'envs')] }
  const keys = [[], [a], [a, b]].map((nested) => listLayer({ ...request, nested }, rules)!.key)
  assert.equal(new Set(keys).size, 1)
})

t('only one of several concurrent submissions packs an archive', async (ctx) => {
  const path = ctx.tmp()
  writeFileSync(join(path, 'tool.py'), 'value = 1\n')
  const layer = listLayer({ ...software, path }, rules)!
  const env = { HOME: ctx.tmp() }
  let packings = 0
  const context = {
    terminal: { env, sleep, nowEpochMs: () => layer.changedEpochMs + 60_000 },
    client: () => ({ call: async () => ({ missing: [] }) }),
  } as unknown as Context
  const show = (text: string): void => void (packings += Number(text.endsWith('B')))
  const line = { show, transfer: () => undefined, print: () => undefined, clear: () => undefined }
  const packed = await Promise.all([1, 2, 3].map(() => uploadLayer(context, layer, line)))
  assert.equal([packings, packed[1], packed[2]], [1, packed[0], packed[0]])
})
