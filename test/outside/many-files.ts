// Drops the maximum number of files for a job into a real Chromium, and checks that all of them
// reach the job.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { limits } from '../../protocol/base/limits.ts'
import { drop, openChromium } from '../browser/rig/browser.ts'
import { openConsole } from '../browser/rig/open-console.ts'
import { gridnodeAs } from '../e2e/command.ts'
import { ended, openFederation } from '../e2e/federation.ts'
import { logOf } from '../e2e/jobs.ts'
import { assert, suite } from '../harness.ts'

const t = suite('many files in a browser')
const files = limits.filesPerManifest
const inOneFolder = 1_000

t(
  `${files} uploaded files produce the same input hash as a command-line submission`,
  async (ctx) => {
    const browser = await openChromium(ctx)
    const {
      sites: [site],
    } = await openFederation(ctx, {
      sites: [{ name: 'a.example', cores: 1 }],
      set: { 'log.level': '"warn"' },
    })
    const folder = ctx.tmp()
    for (let at = 0; at < files; at++) {
      const part = join(folder, 'data', String(Math.floor(at / inOneFolder)))
      if (at % inOneFolder === 0) mkdirSync(part, { recursive: true })
      writeFileSync(join(part, `${at}.txt`), `file ${at}\n`)
    }
    const page = await browser.newPage()
    await page.goto(await openConsole(ctx, site!, folder, ['submit']))
    await page.fill(
      'textarea.script',
      '#!/bin/sh\nfind data -type f -exec cat {} + | sort -u | wc -l',
    )
    const began = performance.now()
    const tell = (what: string): void =>
      void process.stdout.write(
        `${what} after ${Math.round((performance.now() - began) / 1_000)} s\n`,
      )
    await drop(page, join(folder, 'data'))
    await page.waitForSelector(`.items :text("${files.toLocaleString('en')} files")`)
    tell('listed')
    await page.click('.submit-actions .primary')
    // The upload exceeds the default limit on a busy machine.
    const job = await page.innerText('h1 .id', { timeout: 1_000_000 })
    tell('submitted')
    const dry = await gridnodeAs(site!, ['submit', '--in', 'data', '--dry-run', '--', 'cat'], {
      user: 'ada',
      folder,
    })
    const { inputs: tree } = JSON.parse(dry.out) as { readonly inputs: string }
    assert.equal(await site!.client.post('/v1/chunks/missing', { hashes: [tree] }), { missing: [] })
    assert.equal((await ended(site!, job)).state, 'done')
    assert.equal(await logOf(site!, job), `${files}\n`)
  },
)
