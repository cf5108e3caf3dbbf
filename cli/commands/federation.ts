// `gridnode federation`: shows the federation's policy, its allocations and the witnesses of this
// site's ledger. The founder can set the policy, and an authority of the policy can grant
// allocations.

import type { FederationResponse } from '../../node/http/api/jobs.ts'
import { parseSiteName } from '../../protocol/base/ids.ts'
import {
  formatCredits,
  parseCredits,
  parseDurationSeconds,
  type Microcredits,
} from '../../protocol/base/units.ts'
import { numberOption } from '../base/arguments.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { credits, instant, jsonText, plural, table } from '../base/output.ts'
import { requestStatement } from './ledger/statements.ts'

export const federation: Command = {
  usage: [
    '[options]',
    'policy --witness SITE [--quorum N] [--authority SITE]',
    'grant SITE NAME CREDITS [--for TIME]',
    'retire SITE [--forgive | --undo]',
  ],
  about:
    'Without a word: the policy of the federation, its allocations, and which witnesses have ' +
    "signed that this site's ledger only grows. policy: set by the founder; a quorum of the " +
    'witnesses (more than two thirds) must have signed a head before an allocation is spent. ' +
    'grant: an authority gives SITE an allocation NAME, which jobs name by --allocation. ' +
    "retire: does what 'gridnode ledger close' does, and refuses work and credit even if SITE " +
    'connects again. Every member retires it for itself.',
  options: {
    witness: { kind: 'list', value: 'SITE', help: 'policy: a witness (repeat)' },
    quorum: { kind: 'value', value: 'N', help: 'policy: so many are enough (default: the least)' },
    authority: { kind: 'list', value: 'SITE', help: 'policy: may grant allocations (repeat)' },
    for: { kind: 'value', value: 'TIME', help: 'grant: valid for so long (default 365d)' },
    forgive: { kind: 'flag', help: 'retire: also give up what is claimed and not accepted' },
    undo: { kind: 'flag', help: 'retire: reinstate the site' },
  },
  examples: [
    ['gridnode federation', 'what is in force'],
    [
      'gridnode federation policy --witness a --witness b --witness c --witness d --authority a',
      'four witnesses, of whom three are a quorum',
    ],
    ['gridnode federation grant b.example physics 5000 --for 90d', 'an allocation'],
    ['gridnode federation retire d.example', 'a member has left for good'],
  ],
  run: runFederation,
}

async function runFederation(context: Context): Promise<number> {
  const [verb, ...words] = context.args.words
  switch (verb) {
    case undefined:
      return show(context)
    case 'policy':
      return setPolicy(context, words)
    case 'grant':
      return grant(context, words)
    case 'retire':
      return retire(context, words)
    default:
      throw usageFailure(`expected 'policy', 'grant' or 'retire', got '${verb}'`)
  }
}

function retire(context: Context, words: readonly string[]): Promise<number> {
  if (words.length !== 1) throw usageFailure(`expected one SITE, got '${words.join(' ')}'`)
  const site = siteOf(words[0]!, 'SITE')
  const [undo, forgive] = [context.args.flag('undo'), context.args.flag('forgive')]
  if (undo && forgive) throw usageFailure('--undo and --forgive exclude each other')
  return undo
    ? requestStatement(context, { site }, '/v1/federation/reinstate')
    : requestStatement(context, { site, forgive: forgive ? 1 : 0 }, '/v1/federation/retire')
}

async function show(context: Context): Promise<number> {
  const { terminal, json } = context
  const answer = await context.client().get<FederationResponse>('/v1/federation')
  await terminal.out.write(json ? jsonText(answer) : federationText(context, answer))
  return exitCodes.done
}

/** How many witnesses may be away. A payer that is a witness itself needs one signature less. */
function awayText({
  witnesses,
  quorum,
}: Pick<NonNullable<FederationResponse['policy']>, 'witnesses' | 'quorum'>): string {
  if (quorum === 0) return ''
  if (witnesses.length === 1) return `: ${witnesses[0]} itself can spend no allocation`
  const away = witnesses.length - quorum
  if (away > 0) return `: ${away} may be away`
  return witnesses.length === 3 ? ': none may be away; with a fourth, 1 may' : ': none may be away'
}

function federationText(context: Context, answer: FederationResponse): string {
  const { style, terminal } = context
  const layout = { width: terminal.out.columns(), style }
  const { policy } = answer
  const title = `${style.bold(answer.name)}, founded by ${answer.founder}`
  const parts = [`${title}\n  ${answer.federation}\n`]
  parts.push(
    policy
      ? `policy ${policy.version}\n  witnesses    ${policy.witnesses.join(', ') || 'none'}\n` +
          `  quorum       ${policy.quorum} of ${policy.witnesses.length}${awayText(policy)}\n` +
          `  authorities  ${policy.authorities.join(', ') || 'none'}\n`
      : `no policy yet: ${answer.founder} sets one by 'gridnode federation policy --witness SITE'\n`,
  )
  if (answer.grants.length > 0) {
    const amount = (value: string | undefined): string =>
      value === undefined ? '' : credits(value)
    parts.push(
      table(
        [
          { title: 'ALLOCATION' },
          { title: 'OF' },
          { title: 'BY' },
          { title: 'AMOUNT', align: 'right' },
          { title: 'HELD', align: 'right' },
          { title: 'SPENT', align: 'right' },
          { title: 'FREE', align: 'right' },
          { title: 'UNTIL' },
        ],
        answer.grants.map((one) => [
          one.name,
          one.grantee,
          one.authority,
          credits(one.amount),
          amount(one.held),
          amount(one.spent),
          amount(one.free),
          instant(one.untilEpochMs),
        ]),
        layout,
      ),
    )
  }
  parts.push(
    answer.cosigned.length === 0
      ? 'no witness has signed a head of this ledger yet: ' +
          `${plural(answer.entries, 'entry', 'entries')}\n`
      : table(
          [
            { title: 'WITNESS' },
            { title: 'SIGNED OUR FIRST', align: 'right' },
            { title: 'AT' },
            { title: 'ITS LEDGER HERE', align: 'right' },
          ],
          answer.cosigned.map(({ site, size, seconds }) => [
            site,
            `${size} entries`,
            instant(seconds * 1_000),
            String(answer.held.find((one) => one.site === site)?.size ?? ''),
          ]),
          layout,
        ),
  )
  return parts.join('\n')
}

async function setPolicy(context: Context, words: readonly string[]): Promise<number> {
  const { args, terminal, json } = context
  if (words.length > 0) throw usageFailure(`expected options only, got '${words[0]}'`)
  const witnesses = args.list('witness').map((name) => siteOf(name, '--witness'))
  const authorities = args.list('authority').map((name) => siteOf(name, '--authority'))
  if (witnesses.length === 0 && args.value('quorum') !== '0') {
    throw usageFailure(
      "expected --witness SITE, best of four sites; 'gridnode federation' shows " +
        'the policy that is in force, and --quorum 0 sets one without witnesses',
    )
  }
  const least = witnesses.length === 0 ? 0 : Math.floor((2 * witnesses.length) / 3) + 1
  const quorum = numberOption(args, 'quorum', { min: 0 }) ?? least
  const isQuorum = quorum >= least && quorum <= witnesses.length
  if (!isQuorum) {
    throw usageFailure(
      `--quorum: expected more than two thirds of the ${witnesses.length} ` +
        `witnesses, from ${least} to ${witnesses.length}, got ${quorum}`,
    )
  }
  const body = { witnesses, quorum, authorities }
  const client = context.client()
  const answer = await client.post<{ readonly sid: string }>('/v1/federation/policy', body)
  await terminal.out.write(
    json
      ? jsonText(answer)
      : `the policy is set: ${quorum} of ${plural(witnesses.length, 'witness', 'witnesses')}` +
          `${awayText(body)}\n` +
          `  statement ${answer.sid}\n`,
  )
  return exitCodes.done
}

async function grant(context: Context, words: readonly string[]): Promise<number> {
  const { args, terminal, json } = context
  const [name = '', allocation = '', text = '', ...more] = words
  if (words.length < 3 || more.length > 0) {
    throw usageFailure(`expected SITE NAME CREDITS, got '${words.join(' ')}'`)
  }
  const grantee = siteOf(name, 'SITE')
  const amount = parseCredits(text)
  if (amount === undefined) {
    throw usageFailure(`expected credits such as 5000 or 0.5, got '${text}'`)
  }
  const seconds = parseDurationSeconds(args.value('for') ?? '365d')
  if (seconds === undefined || seconds < 1) {
    throw usageFailure(`--for: expected a time such as 90d or 12h, got '${args.value('for')}'`)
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
  const answer = await client.post<{ readonly sid: string }>('/v1/federation/grants', body)
  await terminal.out.write(json ? jsonText(answer) : grantText(body, amount, answer.sid))
  return exitCodes.done
}

function grantText(
  body: { readonly grantee: string; readonly name: string; readonly until: number },
  amount: Microcredits,
  sid: string,
): string {
  return (
    `${body.grantee} may spend ${formatCredits(amount)} as ${body.name} until ` +
    `${instant(body.until)}\n  statement ${sid}\n`
  )
}

function siteOf(name: string, what: string): string {
  if (parseSiteName(name) !== undefined) return name
  throw usageFailure(`${what}: expected a site's name such as b.example, got '${name}'`)
}
