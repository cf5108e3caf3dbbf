// Exports the ledgers, verifies them offline, and shows that a forged entry is detected.

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { exitCodes } from '../base/failure.ts'
import { credits } from '../base/output.ts'
import { home, siteNames, type Demo } from './federation.ts'
import { forge } from './tamper.ts'

/** The fields of `gridnode audit verify --json` that the demo reads. */
interface VerifyOutput {
  readonly findings: readonly { readonly site: string; readonly index?: number }[]
}

export async function showVerification(demo: Demo, keep: boolean): Promise<void> {
  const { screen, user, directory, processes } = demo
  await screen.section('An auditor verifies the ledgers offline')
  await screen.detail.paragraph(
    'Verification needs only the exported files. It checks every signature, sequence number and ' +
      'balance in each ledger, and compares the ledgers with each other.',
  )
  await screen.detail.line()
  for (const site of siteNames) {
    const args = ['billing', 'ledger', 'export', '--dir', site, `ledgers/${site}`]
    await screen.detail.command(args)
    await user.json(site, args)
  }
  if (!keep) {
    await processes.stopDaemons()
    await screen.detail.line(screen.style.dim('(all three daemons are now stopped)'))
  }
  await screen.detail.line()
  await screen.brief.command(['audit', 'verify', 'ledgers'])
  const output = await user.run(home, ['audit', 'verify', 'ledgers'])
  // The exit code has decided the outcome. The summary only quotes the verdict, a stable line.
  for (const line of output.split('\n')) {
    if (line.startsWith('Verified')) await screen.brief.line(line)
  }
  await screen.detail.line()

  cpSync(join(directory, 'ledgers'), join(directory, 'forged'), { recursive: true })
  const { entry, before, after } = forge(join(directory, 'forged', home), 'accept')
  await screen.paragraph(
    `Now one byte is forged in a copy: a charge of ${credits(before)} cr becomes ` +
      `${credits(after)} cr.`,
  )
  await screen.detail.line()
  const verifyForged = ['audit', 'verify', 'forged']
  await user.run(home, verifyForged, exitCodes.failed)
  await screen.detail.line()
  const { findings } = await user.json<VerifyOutput>(home, verifyForged, exitCodes.failed)
  if (!findings.some(({ site, index }) => site === home && index === entry)) {
    throw new Error(`gridnode audit verify did not report entry ${entry} of ${home}`)
  }
  await screen.check(`Verification fails and identifies the forgery: entry ${entry} of ${home}.`)
}
