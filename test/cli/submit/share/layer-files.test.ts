// Tests in which form read-only data is sent, and what a new file costs.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context as Command } from '../../../../cli/base/command.ts'
import { noLine } from '../../../../cli/base/progress.ts'
import type { Terminal } from '../../../../cli/base/terminal.ts'
import type { JobShare } from '../../../../cli/submit/plan/job-share.ts'
import { sendLayers } from '../../../../cli/submit/plan/send-layers.ts'
import { listLayer } from '../../../../cli/submit/share/list-layer.ts'
import { openPathRules } from '../../../../cli/submit/share/path-rules.ts'
import { emptySelection } from '../../../../cli/submit/share/select-files.ts'
import { stageRoots } from '../../../../node/host/data/stage-roots.ts'
import { platformMismatch } from '../../../../protocol/rules/jobs/platform/site-platform.ts'
import { archivePath } from '../../../../protocol/rules/jobs/roots.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { withRoots } from '../../../protocol/rules/jobs/roots-sample.ts'

const t = suite('files of layers')

function openUser(ctx: Context) {
  const HOME = ctx.tmp()
  const path = join(HOME, 'data')
  mkdirSync(path)
  writeFileSync(join(path, 'large'), Buffer.alloc(16 * 2 ** 20))
  const terminal = { env: { HOME }, sleep, nowEpochMs: () => Date.now() + 60_000 }
  const client = () => ({ call: async () => ({ missing: [], bytesFree: 0 }) })
  const rules = openPathRules(HOME, terminal as unknown as Terminal)
  const request = { path, label: '', isSoftware: false, omitted: [], nested: [], bytesMax: 2 ** 30 }
  const send = ({ isDry = false } = {}) => {
    const draft = { software: { programs: [] }, selection: emptySelection() }
    const layers = [listLayer(request, rules)]
    const planned = { layers, roots: withRoots.roots, share: { root: HOME }, options: {}, draft }
    const context = { terminal, client } as unknown as Command
    return sendLayers(context, planned as unknown as JobShare, isDry ? undefined : noLine)
  }
  return { path, send }
}

t(
  '[ROOT-7] only a new file remains to be read, and a host refuses a tree without it',
  async (ctx) => {
    const { path, send } = openUser(ctx)
    await send()
    writeFileSync(join(path, 'new'), 'four')
    assert.equal((await send({ isDry: true })).unpackedBytes, 4)
    const { roots, archives } = await send()
    assert.ok(!archives.some((file) => file.path === archivePath(roots!.layers[0]!)))
    const staging = {
      document: { roots: { ...roots, in_place: [] } },
      data: { jobsDirectory: '/srv/gridnode/jobs' },
      tranche: {},
      transfers: { setUnpacking() {} },
    } as unknown as Parameters<typeof stageRoots>[0]
    const files = archives.filter((file) => !file.path.endsWith('/new'))
    const refusal = await stageRoots(staging, { files, directories: [] }).then(() => '', String)
    assert.match(refusal, 'the inputs do not have the files of')
  },
)

t('[ROOT-8] a site with another version of a data set, is excluded', () => {
  const detail = (datasets: string[]) =>
    platformMismatch({ datasets: ['nt@2'] }, { attributes: {}, modules: 'none', datasets })?.detail
  assert.equal(detail(['nt@2']), undefined)
  assert.equal(detail(['nt@1']), 'the site lacks the data set nt@2')
})
