// Administrative actions for the site: drain, resume and reload the configuration. Drain previews
// its effect before it asks for confirmation.

import { useState } from 'preact/hooks'
import type { DrainPreview } from '../../../../protocol/api/console.ts'
import { Command } from '../shared/components.tsx'
import { Button, Dialog, Field } from '../shared/controls.tsx'
import { capitalized, plain, sentence } from '../shared/format.ts'
import type { Inside, Rendered } from '../shared/html.ts'
import { PageHeader } from '../shared/layout.tsx'
import { refreshNow } from '../shared/live.ts'
import { asRefused, call, Refused } from '../shared/session.ts'
import { Banner } from '../shared/status.tsx'
import { describeDrain, describeReload } from './site-text.ts'

/** The header of the site's page, with these actions and their result. */
export function SiteHeader({
  title,
  subtitle,
  isDrained,
}: {
  title: string
  subtitle: Inside
  isDrained: boolean
}): Rendered {
  const [outcome, setOutcome] = useState<string | Refused>('')
  const [preview, setPreview] = useState<DrainPreview>()
  const report = (work: Promise<string>): void =>
    void work
      .then(setOutcome, (error: unknown) => setOutcome(asRefused(error)))
      // Even a failed reload changes the health findings.
      .finally(refreshNow)
  const drain = (state: 0 | 1, reason = ''): void =>
    report(
      call('POST /v1/drain', { body: { drain: state, reason } }).then(({ detail }) =>
        sentence(detail),
      ),
    )
  const showPreview = (): void =>
    report(
      call('GET /v1/view/drain').then((found) => {
        setPreview(found)
        return ''
      }),
    )
  const reload = (): void => report(call('POST /v1/reload', { body: {} }).then(describeReload))
  const confirm = (form: HTMLFormElement): void => {
    const reason = new FormData(form).get('reason')
    setPreview(undefined)
    drain(1, typeof reason === 'string' ? reason.trim() : '')
  }
  return (
    <>
      <PageHeader title={title} subtitle={subtitle}>
        <Button icon="retry" onClick={reload}>
          Reload config
        </Button>
        {isDrained ? (
          <Button kind="primary" icon="play" onClick={() => drain(0)}>
            Resume
          </Button>
        ) : (
          <Button icon="pause" onClick={showPreview}>
            Drain…
          </Button>
        )}
      </PageHeader>
      <div role="status">
        {typeof outcome === 'string' && outcome !== '' && (
          <Banner>{capitalized(plain(outcome))}</Banner>
        )}
      </div>
      {outcome instanceof Refused && (
        <Banner tone="bad" role="alert" title="The action failed">
          {plain(outcome.message)}
        </Banner>
      )}
      {preview && (
        <Dialog
          title={`Drain ${preview.site}?`}
          onClose={() => setPreview(undefined)}
          onSubmit={confirm}
          submitLabel={`Drain ${preview.site}`}
        >
          {describeDrain(preview).map((line) => (
            <p>{line}</p>
          ))}
          <Field label="Reason" hint="Shown to other administrators.">
            <input name="reason" maxlength={200} />
          </Field>
          <p class="more">
            <Command line="gridnode admin drain --reason TEXT" />
          </p>
        </Dialog>
      )}
    </>
  )
}
