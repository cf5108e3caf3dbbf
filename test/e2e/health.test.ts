// Tests `gridnode health` and the test mail at running sites.

import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { version } from '../../node/system/version.ts'
import { assert, eventually, suite } from '../harness.ts'
import { gridnode } from './command.ts'
import { openFederation } from './federation.ts'

const t = suite('gridnode health at a running site')

t('health checks the config, backup, drain state, mail and versions', async (ctx) => {
  const {
    sites: [first],
  } = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      { name: 'b.example', cores: 1 },
    ],
  })
  const site = first!
  const run = async (...args: string[]): Promise<string> => {
    const { code, out, err } = await gridnode(...args, '--dir', site.directory)
    return `${code} ${out}${err}`
  }
  assert.match(await run('health'), /^0 OK: a.example is well/)
  await eventually(async () => (await run('peers')).includes(`  ${version}\n`))
  assert.match(await run('health', '--test-mail', 'ada@uni.example'), /^3 .*notify.mail is not/)

  const [folder, path] = [ctx.tmp(), join(site.directory, 'gridnode.toml')]
  const valid = readFileSync(path, 'utf8')
  appendFileSync(path, '\n[colour]\n')
  assert.match(await run('health'), /^1 WARNING: .* config file: line \d+: colour: unknown/)
  writeFileSync(path, `${valid}\n[credit.limits]\n"b.exmaple" = "0 cr"\n`)
  assert.match(await run('reload'), /^0 applied: credit.limits\n.*did you mean b.example\?/)
  assert.match(await run('reload'), /^0 no changes\n.*b.exmaple/)
  assert.match(await run('health'), /^1 WARNING: credit.limits: site b.exmaple is not a member/)
  writeFileSync(path, valid)
  const mail = join(folder, 'sendmail')
  writeFileSync(mail, '#!/bin/sh\ncat >"$0.sent"\n', { mode: 0o755 })
  site.configure(ctx, {
    'notify.mail': JSON.stringify(mail),
    'notify.from': '"hpc@uni.example"',
    'notify.backup_age': '"1s"',
  })
  await site.bringUp()
  assert.match(await run('health', '--test-mail', 'ada@uni.example'), /^0 OK: /)
  assert.match(readFileSync(`${mail}.sent`, 'utf8'), /^From: hpc@uni.example\nTo: ada@uni.example/m)

  await eventually(async () => (await run('health')).startsWith('1 WARNING: no backup'))
  assert.match(await run('backup', join(folder, 'copy')), /^0 /)
  await eventually(async () => (await run('health')).startsWith('1 WARNING: the last backup'))
  const metrics = await run('metrics')
  assert.match(metrics, /^gridnode_last_backup_time_seconds [1-9]/m)
  assert.ok(!/^(# \w+ )?process_/m.test(metrics))

  site.configure(ctx, { 'notify.backup_age': '"off"' })
  await site.bringUp()
  await run('drain')
  assert.match(await run('health'), /^0 OK: a.example is drained/)
  assert.match(await run('drain', '--until', 'now+2hours'), /^0 .* wait for this site until /)
  assert.match(await run('health'), /downtime announced until /)
  assert.match(await run('drain', '--until', 'now+8days'), /^[1-9].* within the next 7d/)
  assert.match(await run('drain', '--until', 'soon'), /^2 .*--until: expected a time/)
})
