// Generates docs/reference/jobs.md from the help topics in cli/topics/.

import { jobTopics, topicMarkdown } from '../../../cli/topics/job-topics.ts'
import { anchorOf } from '../pages.ts'
import { code, page, table } from './markdown.ts'

export function jobsPage(): string {
  const topics = Object.entries(jobTopics)
    .map(([name, { summary }]) => ({ name, summary, text: topicMarkdown(name) }))
  return page([
    '# Job reference',
    'The details behind the [user guide](../user/README.md). ' +
      '`npm run docs` generates this page from the help topics.',
    table(['topic', 'in a terminal'], topics.map(({ name, summary, text }) =>
      [`[${summary}](#${anchorOf(text.split('\n')[0]!)})`, code(`gridnode help ${name}`)])),
    ...topics.map(({ text }) => text.trimEnd()
      .replaceAll(/^#/gm, '##')
      .replaceAll(/\]\([a-z]+\.md#/g, '](#')
      .replaceAll('](../../docs/reference/', '](')
      .replaceAll('](../../docs/', '](../')),
  ])
}
