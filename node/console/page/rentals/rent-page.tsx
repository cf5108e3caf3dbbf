// The form that requests machines, like `gridnode rent`, followed by the offers for it.

import { useEffect, useRef, useState } from 'preact/hooks'
import { rentalMachinesMax, rentalSitesMax } from '../../../../protocol/rules/jobs/constraints.ts'
import { Button, Field, FieldGroup } from '../shared/controls.tsx'
import { plural, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, PageHeader } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { asRefused } from '../shared/session.ts'
import { ErrorState, Loading } from '../shared/status.tsx'
import { nothingDropped } from '../submit/dropped.ts'
import { fromChosen } from '../submit/from-drop.ts'
import { OfferList } from './offers.tsx'
import { emptyRentalForm, withMachinesAt, type FormErrors, type RentalForm } from './rental-form.ts'
import { searchOffers, type Offers } from './rental-requests.ts'

type Search =
  | { readonly kind: 'none' | 'searching' }
  | { readonly kind: 'invalid'; readonly errors: FormErrors }
  | { readonly kind: 'failed'; readonly message: string }
  | { readonly kind: 'found'; readonly offers: Offers }

type OptionField = readonly [name: string, label: string, hint: string]

const sizeFields: readonly OptionField[] = [
  ['cores', 'Cores per machine', 'Example: 4'],
  ['memory', 'Memory per machine', 'Example: 8 GiB'],
  ['gpus', 'GPUs per machine', 'Default: none'],
]
const moreFields: readonly OptionField[] = [
  ['name', 'Name', 'Default: rental'],
  ['project', 'Project', 'The project that pays'],
  ['queue', 'Queue', 'A queue at your site'],
  ['require', 'Requirement', 'A condition on the sites'],
  ['image', 'Container image', 'Example: rocker/r-ver:4.4'],
  ['out', 'Output files', 'Default: all new and changed files'],
]

/** Keeps the form while the user visits other pages, so that a failed booking can be repeated. */
let lastForm = emptyRentalForm

export function Rent(): Rendered {
  const [form, setForm] = useState(lastForm)
  const [dropped, setDropped] = useState(nothingDropped)
  const [search, setSearch] = useState<Search>({ kind: 'none' })
  /** Increases with every change, so that the offers for an earlier form are discarded. */
  const version = useRef(0)
  const [element, results] = [useRef<HTMLFormElement>(null), useRef<HTMLDivElement>(null)]
  const change = (next: RentalForm): void => {
    version.current++
    setForm((lastForm = next))
    setSearch({ kind: 'none' })
  }
  const find = async (): Promise<void> => {
    const own = ++version.current
    setSearch({ kind: 'searching' })
    const next = await searchOffers(form, dropped).then(
      (found): Search =>
        'errors' in found ? { kind: 'invalid', ...found } : { kind: 'found', offers: found },
      (error: unknown): Search => ({
        kind: 'failed',
        message: sentence(asRefused(error).message),
      }),
    )
    if (own === version.current) setSearch(next)
  }
  useEffect(() => {
    if (search.kind === 'found') results.current!.focus()
    const invalid = element.current!.querySelector<HTMLElement>('[aria-invalid]')
    invalid?.closest('details')?.setAttribute('open', '')
    invalid?.focus()
  }, [search])
  const errors = search.kind === 'invalid' ? search.errors : {}
  const option = ([name, label, hint]: OptionField): Rendered => (
    <Field key={name} label={label} hint={hint} error={errors[name]}>
      <input
        type="text"
        value={form.options[name] ?? ''}
        onInput={(event) =>
          change({ ...form, options: { ...form.options, [name]: event.currentTarget.value } })
        }
      />
    </Field>
  )
  const time = (name: 'begin' | 'startBy'): Rendered => (
    <input
      type="datetime-local"
      value={form[name]}
      onInput={(event) => change({ ...form, [name]: event.currentTarget.value })}
    />
  )
  const submit = (event: Event): void => {
    event.preventDefault()
    if (search.kind !== 'searching') void find()
  }
  const total = form.at.reduce((sum, { count }) => sum + Number(count), 0)
  return (
    <>
      <PageHeader
        title="Rent machines"
        subtitle="Reserve machines for a fixed time, at one site or at several that start together."
        back={{ href: '#/rentals', label: 'Rentals' }}
      />
      <Card>
        <form class="rental-form" ref={element} onSubmit={submit} noValidate>
          <FieldGroup title="Machines">
            <Field
              label="Number of machines"
              hint={form.at.length > 0 ? 'The sum of the sites below' : `1 to ${rentalMachinesMax}`}
              error={errors['machines'] ?? errors['sites']}
            >
              <input
                type="number"
                min="1"
                readOnly={form.at.length > 0}
                value={form.at.length > 0 ? total : form.machines}
                onInput={(event) => change({ ...form, machines: event.currentTarget.value })}
              />
            </Field>
            {sizeFields.map(option)}
          </FieldGroup>
          <FieldGroup title="Time and budget">
            {option(['walltime', 'Duration', 'Example: 2 hours'])}
            <Field label="Earliest start" hint="Default: now" error={errors['begin']}>
              {time('begin')}
            </Field>
            <Field label="Latest start" hint="Default: 7 days later" error={errors['start-by']}>
              {time('startBy')}
            </Field>
            {option(['budget', 'Budget (cr)', 'Maximum cost in credits'])}
          </FieldGroup>
          <SiteCounts form={form} change={change} />
          <details>
            <summary>Script, files and more options</summary>
            <FieldGroup>
              <Field
                label="Script"
                hint="Every machine runs it at the start. Without one, the machines wait for gridnode job shell."
                error={errors['script']}
                wide
              >
                <textarea
                  rows={5}
                  spellcheck={false}
                  value={form.script}
                  onInput={(event) => change({ ...form, script: event.currentTarget.value })}
                />
              </Field>
              <Field label="Input files" hint="Copied to every machine" wide>
                <input
                  type="file"
                  multiple
                  onChange={(event) => {
                    setDropped(fromChosen(event.currentTarget.files ?? []))
                    change(form)
                  }}
                />
              </Field>
              {moreFields.map(option)}
            </FieldGroup>
            {dropped.leftOut.map(({ path, why }) => (
              <p key={path} class="refusal">
                {sentence(`${path} is not uploaded: ${why}`)}
              </p>
            ))}
          </details>
          <Button type="submit" kind="primary" icon="search">
            Find offers
          </Button>
        </form>
      </Card>
      <div
        class="rental-results"
        ref={results}
        tabIndex={-1}
        role="region"
        aria-label="Search results"
      >
        {search.kind === 'searching' && <Loading label="Requesting offers from the sites…" />}
        {search.kind === 'failed' && (
          <ErrorState title="Could not request offers" error={search} retry={() => void find()} />
        )}
        {search.kind === 'found' && <OfferList offers={search.offers} />}
      </div>
    </>
  )
}

function SiteCounts({
  form,
  change,
}: {
  form: RentalForm
  change: (form: RentalForm) => void
}): Rendered {
  const [wasUsed] = useState(form.at.length > 0)
  const { value = [], error } = useResponse('GET /v1/offers', { everyMs: 60_000 })
  const sites = value.flatMap(({ site, rentals }) =>
    rentals ? [{ site, cores: rentals.cores }] : [],
  )
  return (
    <details open={wasUsed}>
      <summary>Choose the sites</summary>
      <p class="note">
        {sites.length === 0
          ? 'No site is known to rent out machines.'
          : `Enter the machines at each of up to ${rentalSitesMax} sites. Leave all empty to compare all sites.`}
      </p>
      {error && <ErrorState error={error} />}
      <FieldGroup>
        {sites.map(({ site, cores }) => {
          const count = form.at.find((one) => one.site === site)?.count
          return (
            <Field
              key={site}
              label={`Machines at ${site}`}
              hint={`Rents out ${plural(cores, 'core')}`}
            >
              <input
                type="number"
                min="0"
                disabled={count === undefined && form.at.length >= rentalSitesMax}
                value={count ?? ''}
                onInput={(event) => change(withMachinesAt(form, site, event.currentTarget.value))}
              />
            </Field>
          )
        })}
      </FieldGroup>
    </details>
  )
}
