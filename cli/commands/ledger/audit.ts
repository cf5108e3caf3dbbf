// `gridnode audit`: reads another site's ledger through the local daemon and verifies it in the
// same way as `gridnode audit verify`. The local daemon is not trusted either.
//
// The two ledger heads are read at different times, the local one first. Every statement received
// from the other site by then must be in that site's ledger. Statements that the other site
// received from this one may be newer than the local head, so their absence is not an error.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { plural } from '../../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { failure, hasCode, usageFailure } from '../../base/failure.ts'
import { lightAudit, type LightReport } from '../../verify/light-audit.ts'
import { siteFiles } from '../../verify/site-files.ts'
import { checkLogs } from './verify.ts'

export const audit: Command = {
  usage: ['[options] SITE'],
  about:
    "Downloads the current ledger of SITE and verifies it like 'gridnode audit verify', together " +
    'with the local ledger. Every statement exchanged between the two sites must appear in ' +
    'both ledgers, unless it is in transit or was issued during the audit.',
  options: {
    alone: { kind: 'flag', help: 'do not compare with the local ledger' },
    light: {
      kind: 'flag',
      help: 'check only statements exchanged since the last reconciliation',
    },
  },
  examples: [
    ['gridnode audit b.example', 'verify the ledger of b.example against the local ledger'],
    ['gridnode audit --alone b.example', 'verify only the ledger of b.example'],
    ['gridnode audit --light b.example', 'quickly check recent statements between the two sites'],
  ],
  notes: 'Exit codes: 0 verification passed, 1 verification failed, 2 the site provides no ledger.',
  run: runAudit,
}

const lightMsMax = 600_000

async function runAudit(context: Context): Promise<number> {
  const { args } = context
  const [site, ...more] = args.words
  if (site === undefined || more.length > 0)
    throw usageFailure("expected one site name, or a subcommand; see 'gridnode help audit'")
  const client = context.client()
  const { site: own } = await client.call('GET /v1/info')
  const peers = await client.call('GET /v1/peers')
  const members = [own, ...peers.map((peer) => peer.site)]
  if (!members.includes(site)) {
    throw failure(
      'not_found',
      `site '${site}' is not a member of this federation; members: ${members.join(', ')}`,
    )
  }
  if (args.flag('light')) {
    if (site === own) throw usageFailure('--light requires a site other than the local one')
    return runLightAudit(context, { own: own as SiteName, site: site as SiteName })
  }
  const sites = args.flag('alone') || site === own ? [site] : [own, site]
  return checkLogs(context, (signal) =>
    Promise.resolve(sites.map((each) => siteFiles(client, each, signal))),
  )
}

async function runLightAudit(
  { client, terminal, json }: Context,
  { own, site }: { readonly own: SiteName; readonly site: SiteName },
): Promise<number> {
  const api = client()
  const pair = await api.call('GET /v1/sites/:site/pair', { site })
  const report = await lightAudit({
    pair: { ...pair, own, site },
    own: (from) => api.lines('GET /v1/ledger/notes', { query: { from } }),
    files: siteFiles(api, site, AbortSignal.timeout(lightMsMax)),
    receipt: (sid) =>
      api.call('GET /v1/ledger/receipt', { query: { entry: sid } }).then(
        ({ proof }) => proof,
        (error: unknown) => {
          if (hasCode(error, 'not_found')) return undefined
          throw error
        },
      ),
  })
  await printResult({ terminal, json }, report, () => lightText(report))
  return report.verdict === 'holds' ? 0 : report.verdict === 'broken' ? 1 : 2
}

const verdictTexts: Readonly<Record<LightReport['verdict'], string>> = {
  holds: 'Verified',
  broken: 'verification failed',
  unusable: 'cannot verify',
}

function lightText(report: LightReport): string {
  const { site, size, read, compared, underWay, receipts, linked, since, findings } = report
  const from =
    since === undefined
      ? 'since the first entry (never reconciled)'
      : `since the reconciliation at local entry ${since}`
  const lines = [
    `${site}: ${verdictTexts[report.verdict]}, ${from}`,
    `  ${plural(compared, 'statement')} in both ledgers, ${underWay} in transit, ` +
      `${plural(receipts, 'receipt')} compared`,
    `  ${read} of its ${plural(size, 'entry', 'entries')} read; its head ` +
      (linked
        ? 'is consistent with the one that this site cosigned'
        : 'was not compared: this site has not cosigned one'),
    ...findings.map((finding) => `  ${finding}`),
  ]
  return `${lines.join('\n')}\n`
}
