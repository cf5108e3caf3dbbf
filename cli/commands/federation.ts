// `gridnode sites federation`: shows the federation's policy, its allocations and the witnesses of the
// local ledger. The founder can set the policy, and an authority named in the policy can grant
// allocations.

import type { FederationResponse } from '../../protocol/api/jobs.ts'
import { roundedCredits } from '../../protocol/base/amount-text.ts'
import {
  formatCredits,
  parseCredits,
  parseDurationSeconds,
  plural,
  type Microcredits,
} from '../../protocol/base/units.ts'
import { siteArgument } from '../base/argument-values.ts'
import { numberOption } from '../base/arguments.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { instant, itemTable } from '../base/output.ts'
import { printIssued } from './ledger/statements.ts'

export const federation: Command = {
  usage: [
    '[options]',
    'policy --witness SITE [--quorum N] [--authority SITE]',
    'grant SITE NAME CREDITS [--for TIME]',
    'retire SITE [--forgive | --undo]',
  ],
  about:
    "Without a subcommand, shows the federation's policy, its site allocations, and the witnesses " +
    "that have cosigned this site's ledger as append-only. 'policy' sets the policy (founder " +
    'only): a site allocation can be spent only after a quorum of more than two thirds of the ' +
    "witnesses has cosigned the ledger head. 'grant' gives SITE the site allocation NAME " +
    "(authorities only), which jobs select with --allocation. 'retire' works like 'gridnode " +
    "billing ledger close', and also refuses work and credit if SITE reconnects. Each member must " +
    'retire the site separately.',
  options: {
    witness: { kind: 'list', value: 'SITE', help: 'policy: a witness (repeatable)' },
    quorum: {
      kind: 'value',
      value: 'N',
      help: 'policy: cosignatures required (default: the minimum)',
    },
    authority: {
      kind: 'list',
      value: 'SITE',
      help: 'policy: a site that may grant site allocations (repeatable)',
    },
    for: { kind: 'value', value: 'TIME', help: 'grant: period of validity (default: 365d)' },
    forgive: { kind: 'flag', help: 'retire: also write off unaccepted claims' },
    undo: { kind: 'flag', help: 'retire: reinstate the site' },
  },
  examples: [
    ['gridnode sites federation', 'show the current policy and site allocations'],
    [
      'gridnode sites federation policy --witness a --witness b --witness c --witness d --authority a',
      'set four witnesses with a quorum of three',
    ],
    [
      'gridnode sites federation grant b.example physics 5000 --for 90d',
      'grant a site allocation for 90 days',
    ],
    ['gridnode sites federation retire d.example', 'retire a member that has left permanently'],
  ],
  run: runFederation,
}

async function runFederation(context: Context): Promise<number> {
  const [action, ...positionals] = context.args.words
  switch (action) {
    case undefined:
      return show(context)
    case 'policy':
      return setPolicy(context, positionals)
    case 'grant':
      return grant(context, positionals)
    case 'retire':
      return retire(context, positionals)
    default:
      throw usageFailure(`expected 'policy', 'grant' or 'retire', got '${action}'`)
  }
}

async function retire(context: Context, positionals: readonly string[]): Promise<number> {
  if (positionals.length !== 1)
    throw usageFailure(`expected one SITE, got '${positionals.join(' ')}'`)
  const site = siteArgument(positionals[0]!, 'SITE')
  const [undo, forgive] = [context.args.flag('undo'), context.args.flag('forgive')]
  if (undo && forgive) throw usageFailure('--undo and --forgive are mutually exclusive')
  const client = context.client()
  const response = undo
    ? await client.call('POST /v1/federation/reinstate', { body: { site } })
    : await client.call('POST /v1/federation/retire', { body: { site, forgive: forgive ? 1 : 0 } })
  return printIssued(context, response)
}

async function show(context: Context): Promise<number> {
  const response = await context.client().call('GET /v1/federation')
  return printResult(context, response, () => federationText(context, response))
}

/**
 * Describes how many witnesses may be down. A payer that is itself a witness needs one cosignature
 * fewer.
 */
function toleranceText({
  witnesses,
  quorum,
}: Pick<NonNullable<FederationResponse['policy']>, 'witnesses' | 'quorum'>): string {
  if (quorum === 0) return ''
  if (witnesses.length === 1) return `: ${witnesses[0]} itself cannot spend site allocations`
  const spare = witnesses.length - quorum
  if (spare > 0) return `: ${spare} may be down`
  return witnesses.length === 3
    ? ': all must be up; a fourth witness would allow 1 to be down'
    : ': all must be up'
}

function federationText(context: Context, response: FederationResponse): string {
  const { style } = context
  const { policy } = response
  const title = `${style.bold(response.name)}, founded by ${response.founder}`
  const parts = [`${title}\n  ${response.federation}\n`]
  parts.push(
    policy
      ? `policy ${policy.version}\n  witnesses    ${policy.witnesses.join(', ') || 'none'}\n` +
          `  quorum       ${policy.quorum} of ` +
          `${policy.witnesses.length}${toleranceText(policy)}\n` +
          `  authorities  ${policy.authorities.join(', ') || 'none'}\n`
      : `no policy: ${response.founder} can set one with\n` +
          '  gridnode sites federation policy --witness SITE\n',
  )
  if (response.grants.length > 0) {
    const amount = (value: string | undefined): string =>
      value === undefined ? '' : roundedCredits(value)
    parts.push(
      itemTable(context, response.grants, [
        { title: 'SITE ALLOCATION', cell: (one) => one.name },
        { title: 'GRANTEE', cell: (one) => one.grantee },
        { title: 'AUTHORITY', cell: (one) => one.authority },
        { title: 'AMOUNT', align: 'right', cell: (one) => roundedCredits(one.amount) },
        { title: 'RESERVED', align: 'right', cell: (one) => amount(one.held) },
        { title: 'SPENT', align: 'right', cell: (one) => amount(one.spent) },
        { title: 'FREE', align: 'right', cell: (one) => amount(one.free) },
        { title: 'UNTIL', cell: (one) => instant(one.untilEpochMs) },
      ]),
    )
  }
  parts.push(
    response.cosigned.length === 0
      ? 'no witness has cosigned this ledger yet ' +
          `(${plural(response.entries, 'entry', 'entries')})\n`
      : itemTable(context, response.cosigned, [
          { title: 'WITNESS', cell: ({ site }) => site },
          { title: 'COSIGNED', align: 'right', cell: ({ size }) => `${size} entries` },
          { title: 'AT', cell: ({ seconds }) => instant(seconds * 1_000) },
          {
            title: 'COSIGNED BY US',
            align: 'right',
            cell: ({ site }) => String(response.held.find((one) => one.site === site)?.size ?? ''),
          },
        ]),
  )
  return parts.join('\n')
}

async function setPolicy(context: Context, positionals: readonly string[]): Promise<number> {
  const { args } = context
  if (positionals.length > 0) throw usageFailure(`unexpected argument '${positionals[0]}'`)
  const witnesses = args.list('witness').map((name) => siteArgument(name, '--witness'))
  const authorities = args.list('authority').map((name) => siteArgument(name, '--authority'))
  if (witnesses.length === 0 && args.value('quorum') !== '0') {
    throw usageFailure(
      '--witness SITE is required, preferably four times; use --quorum 0 for a policy without ' +
        "witnesses, or 'gridnode sites federation' to show the current policy",
    )
  }
  const minimum = witnesses.length === 0 ? 0 : Math.floor((2 * witnesses.length) / 3) + 1
  const quorum = numberOption(args, 'quorum', { min: 0 }) ?? minimum
  const isQuorum = quorum >= minimum && quorum <= witnesses.length
  if (!isQuorum) {
    throw usageFailure(
      `--quorum: expected more than two thirds of the ${witnesses.length} ` +
        `witnesses, from ${minimum} to ${witnesses.length}, got ${quorum}`,
    )
  }
  const body = { witnesses, quorum, authorities }
  const client = context.client()
  const response = await client.call('POST /v1/federation/policy', { body })
  return printResult(
    context,
    response,
    () =>
      `policy set: ${quorum} of ` +
      `${plural(witnesses.length, 'witness', 'witnesses')}${toleranceText(body)}\n  ` +
      'statement ' +
      `${response.sid}\n`,
  )
}

async function grant(context: Context, positionals: readonly string[]): Promise<number> {
  const { args, terminal } = context
  const [name = '', allocation = '', text = '', ...more] = positionals
  if (positionals.length < 3 || more.length > 0) {
    throw usageFailure(`expected SITE NAME CREDITS, got '${positionals.join(' ')}'`)
  }
  const grantee = siteArgument(name, 'SITE')
  const amount = parseCredits(text)
  if (amount === undefined) {
    throw usageFailure(`expected credits such as 5000 or 0.5, got '${text}'`)
  }
  const seconds = parseDurationSeconds(args.value('for') ?? '365d')
  if (seconds === undefined || seconds < 1) {
    throw usageFailure(`--for: expected a duration such as 90d or 12h, got '${args.value('for')}'`)
  }
  const starts = terminal.nowEpochMs()
  const body = {
    grantee,
    name: allocation,
    amount: String(amount),
    starts,
    until: starts + seconds * 1_000,
  }
  const client = context.client()
  const response = await client.call('POST /v1/federation/grants', { body })
  return printResult(context, response, () => grantText(body, amount, response.sid))
}

function grantText(
  body: { readonly grantee: string; readonly name: string; readonly until: number },
  amount: Microcredits,
  sid: string,
): string {
  return (
    `granted ${body.grantee} the site allocation ${body.name}: ${formatCredits(amount)} until ` +
    `${instant(body.until)}\n  statement ${sid}\n`
  )
}
