// The visual design of the console: every token and shared component, with the rules for its use.

import { useState } from 'preact/hooks'
import { Command, Table, type Column } from '../shared/components.tsx'
import { ActionMenu, Button, Dialog, Field, FieldGroup } from '../shared/controls.tsx'
import type { State } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Icon, iconPaths, type IconName } from '../shared/icon.tsx'
import { Card, Details, PageHeader, Stat, Stats, Tabs } from '../shared/layout.tsx'
import { linkTo, type PageProps } from '../shared/route.ts'
import {
  Badge,
  Banner,
  Empty,
  ErrorState,
  Loading,
  Progress,
  StateBadge,
  stateBadges,
} from '../shared/status.tsx'

const tones = ['good', 'bad', 'warn', 'busy', 'neutral'] as const
const colors = {
  Surfaces: [
    'page',
    'card',
    'raised',
    'line',
    'control-line',
    'header',
    'header-raised',
    'neutral-tint',
  ],
  'Text and accent': [
    'text',
    'soft',
    'link',
    'accent',
    'accent-hover',
    'on-accent',
    'header-text',
    'header-soft',
  ],
  Status: tones.slice(0, 4).flatMap((tone) => [tone, `${tone}-tint`, `${tone}-fill`]),
}
const sizes = [
  ['text-figure', 'Key figure'],
  ['text-title', 'Page title'],
  ['text-large', 'Card title'],
  ['text-body', 'Body text'],
  ['text-small', 'Labels and hints'],
] as const

export function Design({ place }: PageProps): Rendered {
  const isTokens = place.words[1] === 'tokens'
  return (
    <>
      <PageHeader
        title="Design reference"
        subtitle="A page has a header with at most one primary button, then tabs, then cards."
        back={{ href: linkTo('help'), label: 'Help' }}
      />
      <Tabs
        label="design"
        tabs={[
          { href: linkTo('design'), title: 'Components', isCurrent: !isTokens },
          { href: linkTo('design/tokens'), title: 'Tokens', isCurrent: isTokens },
        ]}
      />
      {isTokens ? <Tokens /> : <Components />}
    </>
  )
}

function Tokens(): Rendered {
  return (
    <>
      <Card
        title="Colors"
        subtitle="Each has a light and a dark value. A status has a text color, a tint and a chart fill."
      >
        {Object.entries(colors).map(([group, names]) => (
          <>
            <h3>{group}</h3>
            <ul class="samples">
              {names.map((name) => (
                <li>
                  <span class="swatch" style={{ background: `var(--${name})` }} />
                  <code>--{name}</code>
                </li>
              ))}
            </ul>
          </>
        ))}
      </Card>
      <div class="grid">
        <Card title="Type scale" subtitle="The system font, and --mono for code.">
          <Details
            rows={sizes.map(([name, use]) => [
              `--${name}`,
              <span style={{ fontSize: `var(--${name})` }}>{use}</span>,
            ])}
          />
        </Card>
        <Card title="Spacing and shape">
          <Details
            rows={[
              ...[1, 2, 3, 4, 5, 6].map(
                (step) =>
                  [
                    `--space-${step}`,
                    <span
                      class="swatch"
                      style={{ width: `var(--space-${step})`, background: 'var(--accent)' }}
                    />,
                  ] as const,
              ),
              ...['radius', 'radius-large'].map(
                (name) =>
                  [
                    `--${name}`,
                    <span class="swatch" style={{ borderRadius: `var(--${name})` }} />,
                  ] as const,
              ),
              ...['shadow', 'shadow-floating'].map(
                (name) =>
                  [
                    `--${name}`,
                    <span class="swatch" style={{ boxShadow: `var(--${name})` }} />,
                  ] as const,
              ),
            ]}
          />
        </Card>
      </div>
      <Card title="Icons" subtitle="An icon accompanies a text and never replaces it.">
        <ul class="samples">
          {(Object.keys(iconPaths) as IconName[]).map((name) => (
            <li>
              <Icon name={name} />
              <code>{name}</code>
            </li>
          ))}
        </ul>
      </Card>
    </>
  )
}

const rows = [
  { name: 'align', state: 'active', reason: '3 of 8 tasks running' },
  { name: 'collect', state: 'waiting', reason: 'Waits for align' },
] as const
type Row = (typeof rows)[number]
const columns: readonly Column<Row>[] = [
  { title: 'Job', cell: ({ name }) => <span class="name">{name}</span> },
  { title: 'State', cell: ({ state }) => <StateBadge state={state} /> },
  { title: 'Reason', wide: true, cell: ({ reason }) => reason },
]

function Components(): Rendered {
  return (
    <>
      <Stats>
        <Stat label="Key figure" value="128" unit="cores" note="Always with its unit" />
        <Stat
          label="With a tone"
          value="3"
          unit="jobs"
          tone="bad"
          note="Only if it needs attention"
        />
        <Stat label="With progress" value="62" unit="%">
          <Progress label="Example" value={62} max={100} />
        </Stat>
      </Stats>
      <div class="grid">
        <div>
          <Controls />
          <Card flush title="Table" subtitle="The state is a badge; its reason has its own column.">
            <Table label="example" columns={columns} rows={rows} keyOf={({ name }) => name} />
          </Card>
          <Card title="Empty, loading and error states">
            <Empty title="No jobs yet">An empty list says what to do next.</Empty>
            <Loading />
            <ErrorState error={{ message: 'An error gives its cause and offers to retry.' }} />
          </Card>
        </div>
        <div>
          <Card title="Badges" subtitle="One or two words, so that color is never the only signal.">
            <p class="row">
              {(Object.keys(stateBadges) as State[])
                .filter((state) => state !== 'active')
                .map((state) => (
                  <StateBadge state={state} />
                ))}
            </p>
            <p class="row">
              {tones.map((tone) => (
                <Badge tone={tone}>{tone}</Badge>
              ))}
            </p>
          </Card>
          <Card title="Banners">
            <Banner large tone="good" title="Verified">
              A large banner is the verdict of a page.
            </Banner>
            <Banner tone="warn" title="Warning">
              Something needs attention soon.
            </Banner>
            <Banner tone="bad" title="Failure">
              Something has gone wrong.
            </Banner>
            <Banner tone="busy">Information that needs no action.</Banner>
          </Card>
          <Card title="Details">
            <Details
              rows={[
                ['Label', 'Starts with a capital letter'],
                [
                  'Progress',
                  <Progress label="Transfer" value={3} max={8}>
                    3 of 8 MiB
                  </Progress>,
                ],
                ['Command', <Command line="gridnode help" />],
              ]}
            />
          </Card>
        </div>
      </div>
    </>
  )
}

function Controls(): Rendered {
  const [isOpen, setOpen] = useState(false)
  const open = (): void => setOpen(true)
  const close = (): void => setOpen(false)
  return (
    <Card title="Controls" subtitle="Rare actions go in a menu. Destructive ones are red.">
      <div class="row sample-buttons">
        <Button kind="primary" onClick={open}>
          Primary
        </Button>
        <Button onClick={open}>Secondary</Button>
        <Button kind="danger" onClick={open}>
          Danger
        </Button>
        <Button disabled>Disabled</Button>
        <ActionMenu
          items={[
            { label: 'Open dialog', onSelect: open },
            { label: 'Delete', isDanger: true, onSelect: open },
          ]}
        />
      </div>
      <FieldGroup title="Field group">
        <Field label="Cores" hint="A hint stays visible.">
          <input placeholder="1" />
        </Field>
        <Field label="Walltime" error="An error says what is expected.">
          <input placeholder="2h" />
        </Field>
      </FieldGroup>
      {isOpen && (
        <Dialog title="Dialog" onClose={close} onSubmit={close} submitLabel="Confirm">
          <p>A dialog states the consequences, and its button names the action.</p>
        </Dialog>
      )}
    </Card>
  )
}
