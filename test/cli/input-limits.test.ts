// Tests that oversized input, or input with invisible characters, is rejected quickly and with the
// cause.

import { truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseConfig } from '../../node/config/config.ts'
import { readText } from '../../node/config/files/sources.ts'
import { storeError } from '../../node/store/store-error.ts'
import { readAtMost } from '../../node/system/bounded-read.ts'
import { readDirectives } from '../../protocol/scripts/directives.ts'
import { readSiteDefaults } from '../../protocol/scripts/site-defaults.ts'
import { assert, suite } from '../harness.ts'
import { fixtureNode, run } from './fixture-node.ts'

const t = suite('limits on scripts and config files')

const repeated = (count: number, line: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => line(at)).join('')

function configFaults(more: string): string {
  const base = '[site]\nname = "a.example"\n[network]\nlisten = ["/ip4/127.0.0.1/tcp/0"]\n'
  try {
    parseConfig(base + more, 'config', { cores: 1, memoryBytes: 2 ** 30 })
    return ''
  } catch (error) {
    return (error as Error).message
  }
}

t('a huge script, input or expression is rejected before it is read', async (ctx) => {
  const info = { json: { spoolBytesMax: 20 * 2 ** 30 } }
  const { directory } = await fixtureNode(ctx, { 'GET /v1/info': info })
  const huge = join(ctx.tmp(), 'data')
  writeFileSync(huge, '')
  truncateSync(huge, 30 * 2 ** 30)
  const refusal = async (command: string, ...args: string[]): Promise<string> =>
    (await run(ctx, [command, '--dir', directory, ...args])).err.replaceAll(/\s+/g, ' ')
  assert.match(await refusal('submit', huge), 'is too large (30 GiB, limit 1 MiB)')
  assert.match(
    await refusal('submit', '--in', huge, '--', 'true'),
    "exceeds this site's limit of 20 GiB",
  )
  assert.match(await refusal('offers', '--where', 'a'.repeat(30_000)), 'at most 4096 bytes')
  const long = await refusal('submit', '--require', 'a'.repeat(40_000), '--', 'true')
  assert.ok(long.includes('at most 4096 bytes') && long.length < 400, long.slice(0, 400))
  assert.equal(readAtMost('/dev/zero', 1_024), { tooLarge: 'more than 1 KiB' })
})

t('a config that exceeds a limit is rejected with a short message naming the limit', () => {
  assert.match(
    configFaults(`[project.p]\nmembers = [${repeated(20_000, (at) => `"u${at}",`)}]\n`),
    'at most 10000 users, got 20000',
  )
  assert.match(configFaults(repeated(5_000, (at) => `[price.p${at}]\n`)), 'at most 16 prices')
  assert.match(
    configFaults(`${repeated(90_000, (at) => `[s${at}]\n`)}[site]\n`),
    'already defined on line 1',
  )
  assert.match(configFaults(`${'a.'.repeat(100_000)}a = 1\n`), 'at most 32 levels')
  const many = configFaults(repeated(50_000, (at) => `k${at} = 1\n`))
  assert.match(many, 'more than 20 errors')
  assert.equal(many.split('\n').length, 21)
})

t('the error for a config key with a dot explains that it needs quotes', () => {
  for (const text of ['[credit.limits]\nb.example = "5 cr"\n', '[user.ada.lovelace]\n']) {
    assert.match(configFaults(text), 'a name that contains a dot must be quoted')
  }
})

t('a script with a byte order mark or CR line ends is rejected with an explanation', () => {
  const fault = (script: string): string => {
    const read = readDirectives(script)
    return read.ok ? '' : read.refusal.faults[0]!.detail
  }
  assert.match(fault('\ufeff#!/bin/sh\ntrue\n'), 'byte order mark')
  assert.match(fault('\ufeff#PBS -l walltime=1:00\ntrue\n'), 'byte order mark')
  assert.match(fault('#!/bin/sh\r#SBATCH -t 5\rtrue\r'), 'bare carriage return (CR)')
  assert.equal(fault('#!/bin/sh\nprintf "a\rb"\n'), '')
})

t('the config may have CR line ends', (ctx) => {
  const path = join(ctx.tmp(), 'gridnode.toml')
  writeFileSync(path, '# a comment\r[site]\r')
  assert.equal(readText(path), '# a comment\n[site]\n')
})

t('job-defaults may have any line ends', () => {
  const lines = ['# defaults', '--cores 2', '--walltime 5m', '']
  const plain = readSiteDefaults(lines.join('\n'))
  assert.equal(plain.ok && [plain.value.cores, plain.value.walltimeSeconds], [2, 300])
  for (const end of ['\r\n', '\r']) {
    assert.equal(readSiteDefaults(`\ufeff${lines.join(end)}`), plain)
  }
})

t('a file system without locks is not mistaken for a second daemon', () => {
  const failure = (text: string): string =>
    storeError(
      Object.assign(new Error(`IO error: lock db/LOCK: ${text}`), { code: 'LEVEL_LOCKED' }),
      'open',
    ).message
  assert.match(failure('Function not implemented'), /not implemented; .* POSIX locks/)
  assert.match(failure('Resource temporarily unavailable'), 'another gridnode')
})
