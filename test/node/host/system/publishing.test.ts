// Tests what the system layer has of a node's files, and when it is suspended.

import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { zstdDecompressSync } from 'node:zlib'
import {
  readPublishedSystem,
  systemStatus,
  withdrawSystem,
} from '../../../../node/host/system/published-system.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { openNode, writeFiles } from './node-rig.ts'

const t = suite('publishing the system layer')

const rules = { noExport: ['/usr/share/own'], licensed: ['gaussian'], licensedPaths: ['/usr/g16'] }
const { privateKey } = generateKeyPairSync('ed25519')
const kept = {
  'usr/bin/sh': 'x'.repeat(5 * 2 ** 20 + 1),
  [`usr/share/${'größe'.repeat(30)}`]: 'long',
  'usr/lib/python3/gaussian.py': 'API_KEY="sample"',
  'usr/local/cuda/stubs/libcuda.so': '',
  'etc/profile.d/site.sh': 'export TOKEN_FILE=/etc/token MY_TOKEN=$(cat ~/token)',
  'etc/ssl/certs/ca.pem': '-----BEGIN CERTIFICATE-----',
}
const credentials = {
  'etc/R/Renviron.site': 'GITHUB_PAT=withheld',
  'etc/profile.d/a.csh': 'setenv DB_PASSWORD withheld',
  'etc/profile.d/a.sh': 'export MONITOR_TOKEN="withheld"',
  'usr/local/etc/munge.key': '\0withheld',
  'usr/share/a': privateKey.export({ type: 'pkcs8', format: 'pem' }),
  'usr/share/b': privateKey.export({ type: 'pkcs8', format: 'der' }),
  'usr/share/id_rsa': 'withheld',
}
const others = `etc/passwd etc/slurm/slurm.conf etc/ssl/private/a etc/modulefiles/gaussian/16.lua
  usr/bin/srun usr/lib/libcuda.so.1 usr/lib/modules/a usr/g16/a usr/share/own/a usr/closed/a usr/group`

/** Runs the job on a small tree, all of whose files are chosen. */
function pack(ctx: Context) {
  const node = openNode(ctx, rules)
  const withheld = Object.fromEntries(others.split(/\s+/).map((name) => [name, 'withheld']))
  const setup = `chmod o= usr/closed usr/group; touch -d @1000 usr/bin/sh
    ln usr/bin/sh usr/bin/dash; ln usr/share/a usr/share/c`
  writeFiles(node.root, { ...kept, ...credentials, ...withheld }, setup)
  return { site: node.site, ...node.pack({ include: ['/'] }) }
}

t('[SYSTEM-2] the layer has only public files, and lists the others', async (ctx) => {
  const { site, publish } = pack(ctx)
  await publish()
  const { archivePath } = (await readPublishedSystem(site, rules))!
  const [input, cwd] = [zstdDecompressSync(readFileSync(archivePath)), ctx.tmp()]
  execFileSync('tar', ['-x', '--strip-components=1'], { input, cwd })
  assert.equal(input.toString('latin1').match(/(?<!gridnode-)withheld|PRIVATE KEY/), null)
  for (const [name, text] of Object.entries(kept))
    assert.ok(readFileSync(join(cwd, name), 'utf8') === text, name)
  assert.equal(statSync(join(cwd, 'usr/bin/dash')).mtimeMs, 1_000_000)
  assert.match(readFileSync(join(cwd, 'etc/modulefiles/gaussian/16.lua'), 'utf8'), /LmodError/)
  const { mounted: _, ...omitted } = (await systemStatus(site, rules))!.omitted
  assert.equal(
    Object.fromEntries(Object.entries(omitted).map(([why, all]) => [why, all.toSorted()])),
    {
      credential: [...Object.keys(credentials), 'usr/share/c'].map((name) => `/${name}`).toSorted(),
      driver: ['/usr/lib/libcuda.so.1', '/usr/lib/modules'],
      licensed: ['/etc/modulefiles/gaussian/16.lua', '/usr/g16'],
      no_export: ['/usr/share/own'],
      scheduler: ['/usr/bin/srun'],
      unreadable: ['/usr/closed', '/usr/group'],
    },
  )
})

t(
  '[SYSTEM-3] a setting that covers a file suspends the layer until it is published again',
  async (ctx) => {
    const { site, publish } = pack(ctx)
    await publish()
    assert.ok(await readPublishedSystem(site, { ...rules, noExport: ['/usr/absent', '/data'] }))
    const changes = [
      { noExport: ['/etc'] },
      { licensed: ['CUDA'] },
      { licensedPaths: ['/usr/lib'] },
    ]
    for (const change of changes) {
      assert.equal(await readPublishedSystem(site, { ...rules, ...change }), undefined)
      assert.equal(await readPublishedSystem(site, rules), undefined)
      await publish()
      assert.ok(await readPublishedSystem(site, rules))
    }
    await withdrawSystem(site)
    assert.equal(readdirSync(join(site, 'system-layer')), [])
  },
)

t(
  '[SYSTEM-3] an incomplete or damaged archive leaves the published layer as it is',
  async (ctx) => {
    const { site, archive, publish } = pack(ctx)
    await publish()
    const before = await systemStatus(site, rules)
    for (const bytes of [archive.subarray(0, 2 ** 21), Buffer.from(archive).fill(1, 512, 513)])
      assert.match(await publish(bytes).then(String, String), /incomplete|invalid header/)
    assert.equal(await systemStatus(site, rules), before)
    assert.equal(readdirSync(join(site, 'system-layer')).length, 4)
  },
)
