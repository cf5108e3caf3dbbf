// The ledger actions that an administrator can trigger with a button: the commands that the daemon
// suggests for an open item, and actions on an entire account.

import type { LedgerSummary, OpenRow } from '../../../../protocol/api/ledger.ts'
import type { StatementDraftBody } from '../../../../protocol/api/request-bodies.ts'
import { parseCredits } from '../../../../protocol/base/units.ts'
import { credits, hundredths } from '../shared/format.ts'

export interface Field {
  readonly name: string
  readonly label: string
  readonly value?: string
  readonly kind: 'credits' | 'text' | 'lines' | readonly (readonly [value: string, text: string])[]
}

/** Form values by field name. Amounts are in microcredits. */
type FormValues = Readonly<Record<string, string>>

export interface LedgerAction {
  /** Button label. It ends in `…` if the action opens a form. */
  readonly title: string
  readonly fields: readonly Field[]
  /** Heading above the form fields. */
  readonly heading?: string
  /** Summary of the effect, shown before confirmation. */
  readonly short?: string
  /** Builds the request body for `POST /v1/ledger/word` or `POST /v1/credit`. */
  body(given: FormValues): StatementDraftBody
}

const amountField = (name: string, label: string, amount: bigint | string): Field => ({
  name,
  label,
  value: credits(amount),
  kind: 'credits',
})

const reasonField: Field = {
  name: 'reason',
  label: 'reason, recorded in both ledgers',
  kind: 'text',
}
const chargeFields: readonly Field[] = [
  { name: 'hold', label: 'hold, as shown on the invoice', kind: 'text' },
  { name: 'amount', label: 'credits', kind: 'credits' },
  reasonField,
]

/** The actions on an accepted charge. */
export const creditNoteActions: readonly LedgerAction[] = [
  {
    title: 'Request a credit note…',
    fields: chargeFields,
    body: ({ hold = '', amount = '', reason = '' }) => ({
      verb: 'dispute',
      hold,
      contested: amount,
      reason,
      doc: '',
    }),
  },
  {
    title: 'Issue a credit note…',
    fields: chargeFields,
    body: ({ hold = '', amount = '', reason = '' }) => ({
      verb: 'forgive_claim',
      hold,
      amount,
      reference: reason,
    }),
  },
]

export const exceedsReported = ({ asks, reported = asks }: OpenRow): boolean =>
  BigInt(asks) > BigInt(reported)

/**
 * Returns the action for a suggested command, or undefined if it has no button.
 *
 * @param todo such as `accept 0eb3fcf7a1b2c3d4`
 */
export function ledgerActionFor(row: OpenRow, todo: string): LedgerAction | undefined {
  const [verb, first = '', second = ''] = todo.split(' ')
  const [hold, way] = first.startsWith('--') ? [second, first] : [first, second]
  const { site, asks, accepted, reported = accepted, amount } = row
  const remaining = BigInt(asks) - BigInt(accepted)
  switch (`${verb} ${way}`.trim()) {
    case 'accept':
      return {
        title: `Accept ${hundredths(asks)} cr`,
        fields: [],
        short:
          `You will accept ${hundredths(asks)} ` +
          `cr.${!exceedsReported(row) ? '' : ` ${site} has reported usage of only ${hundredths(reported)} cr.`}`,
        body: () => ({ verb: 'accept', hold, amount: asks }),
      }
    case 'dispute --contest': {
      const beyond = BigInt(asks) - BigInt(reported)
      return {
        title: 'Dispute…',
        heading: `Dispute the claim of ${hundredths(asks)} cr by ${site}, hold ${hold.slice(0, 8)}`,
        fields: [
          amountField(
            'contested',
            'disputed amount in credits',
            beyond > 0n && beyond < remaining ? beyond : remaining,
          ),
          reasonField,
        ],
        body: ({ contested = '', reason = '' }) => ({
          verb: 'dispute',
          hold,
          doc: '',
          contested,
          reason,
        }),
      }
    }
    case 'resolve --offer':
      return {
        title: 'Offer an amount…',
        fields: [amountField('amount', 'offered amount in credits', reported)],
        body: ({ amount = '' }) => ({ verb: 'offer', hold, amount }),
      }
    case 'resolve --agree':
      return {
        title:
          row.kind === 'proposal' ? `Agree to ${hundredths(amount)} cr` : 'Agree to their offer',
        fields: [],
        body: () => ({ verb: 'agree', hold }),
      }
    case 'resolve --clause':
      return {
        title: 'Invoke the contract clause',
        fields: [],
        body: () => ({ verb: 'clause', hold }),
      }
    case 'resolve --ruling':
      return {
        title: 'Submit a ruling…',
        fields: [{ name: 'note', label: 'ruling signed by the arbiter', kind: 'lines' }],
        body: ({ note = '' }) => ({ verb: 'ruling', hold, note }),
      }
    case 'settle --agree':
      return {
        title: `Agree: ${hundredths(amount)} cr was paid`,
        fields: [],
        body: () => ({ verb: 'settle_agree', settle: hold }),
      }
    case 'decline --reason':
      return {
        title: 'Decline…',
        fields: [reasonField],
        body: ({ reason = '' }) => ({ verb: 'decline', hold, reason }),
      }
    default:
      return verb !== 'forgive'
        ? undefined
        : {
            title: row.kind === 'refund' ? 'Issue a credit note…' : 'Reduce the claim…',
            fields: [
              amountField(
                'amount',
                'credits to forgive',
                row.kind === 'refund' ? amount : remaining,
              ),
            ],
            body: ({ amount = '' }) => ({ verb: 'forgive_claim', hold, amount }),
          }
  }
}

type Pair = LedgerSummary['pairs'][number]

/** Returns the actions on the account with a site, independent of open items. */
export function accountActions({ site, balance, theyOweLimit }: Pair): readonly LedgerAction[] {
  const owed = BigInt(balance)
  const reference: Field = {
    name: 'reference',
    label: 'unique payment reference, such as a bank transaction ID',
    kind: 'text',
  }
  const owedText = owed < 0n ? -owed : owed
  return [
    {
      title: 'Settle…',
      fields: [
        {
          name: 'payer',
          label: 'payer (paid outside gridnode)',
          kind:
            owed > 0n
              ? [
                  ['them', site],
                  ['us', 'this site'],
                ]
              : [
                  ['us', 'this site'],
                  ['them', site],
                ],
        },
        amountField('amount', 'credits', owedText),
        reference,
      ],
      body: ({ payer, amount = '', reference = '' }) => ({
        verb: 'settle',
        site,
        payer: payer === 'us' ? payer : 'them',
        amount,
        reference,
      }),
    },
    {
      title: 'Change credit limit…',
      fields: [amountField('limit', `credits that ${site} may owe this site`, theyOweLimit)],
      body: ({ limit = '' }) => ({ verb: 'credit', site, limit }),
    },
    ...(owed > 0n
      ? [
          {
            title: 'Forgive…',
            fields: [
              amountField(
                'amount',
                `credits to forgive, of the ${credits(balance)} that ${site} owes`,
                owed,
              ),
              reference,
            ],
            body: ({ amount = '', reference = '' }: FormValues): StatementDraftBody => ({
              verb: 'forgive_balance',
              site,
              amount,
              reference,
            }),
          },
        ]
      : []),
  ]
}

/** Validates and parses form values. `error` describes the first invalid field, if any. */
export function readFields(
  fields: readonly Field[],
  typed: FormValues,
): { readonly given: FormValues; readonly error?: string } {
  const given: Record<string, string> = {}
  for (const { name, label, kind } of fields) {
    const text = (typed[name] ?? '').trim()
    const amount = kind === 'credits' ? parseCredits(text) : undefined
    if (kind === 'credits' && amount === undefined) {
      return { given, error: `${label}: expected credits such as 100 or 0.5` }
    }
    if (text === '') return { given, error: `${label}: a value is required` }
    // A signed text must not be trimmed.
    given[name] = amount === undefined ? (kind === 'lines' ? typed[name]! : text) : String(amount)
  }
  return { given }
}
