// A user enables mail for all jobs in the console, and receives mail for a job submitted on the
// command line.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { gridnodeAs, type As } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { hasNoFaults } from './open-console.ts'

/**
 * Returns the directory that receives each message as a file, whose first line has the mail
 * program's arguments.
 */
export async function sendMail(ctx: Context, site: Site): Promise<string> {
  const [box, program] = [ctx.tmp(), join(ctx.tmp(), 'sendmail')]
  writeFileSync(program, `#!/bin/sh\n{ echo "$@"; cat; } >"$0.$$" && mv "$0.$$" '${box}'\n`, {
    mode: 0o755,
  })
  site.configure(ctx, {
    'notify.mail': JSON.stringify(program),
    'notify.mail_domains': '["uni.example"]',
  })
  await site.bringUp()
  return box
}

export async function mailsOfAllJobs(ctx: Context, page: Page, site: Site, as: As): Promise<void> {
  await page.click('a[href="#/me"]')
  await page.waitForSelector('text=Mail is disabled at this site')
  const box = await sendMail(ctx, site)
  await page.reload()
  await page.check('text="ends"')
  await page.fill('[name=to]', 'ada@elsewhere.example')
  await page.keyboard.press('Enter')
  await page.waitForSelector('text=this site sends mail only to addresses in uni.example')
  await page.fill('[name=to]', 'lab@uni.example')
  await page.keyboard.press('Enter')
  await page.waitForSelector('text=Saved. This applies to jobs')
  await page.reload()
  assert.equal(
    [await page.isChecked('text="ends"'), await page.inputValue('[name=to]')],
    [true, 'lab@uni.example'],
  )
  await hasNoFaults(page)
  for (const words of [
    ['--name', 'silent', '--notify', 'none'],
    ['--name', 'told'],
  ]) {
    const ran = await gridnodeAs(
      site,
      ['submit', '--wait', '--place', 'home', ...words, '--', 'true'],
      as,
    )
    assert.equal(ran.code, 0, ran.err)
  }
  const mails = (): string[] =>
    readdirSync(box).map((name) => readFileSync(join(box, name), 'utf8'))
  await eventually(() => mails().some((mail) => /^Subject: .*told/m.test(mail)))
  assert.equal(
    mails().map((mail) => mail.split('\n')[0]!.split(' ').at(-1)),
    ['lab@uni.example'],
  )
}
