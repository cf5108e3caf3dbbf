// Generates the job reference from the help topics in cli/topics/: the index docs/reference/jobs.md,
// and a page for each topic.

import { join, relative } from 'node:path'
import { jobTopics, topicMarkdown } from '../../../cli/topics/job-topics.ts'
import { anchorOf } from '../pages.ts'
import { code, generatedNote, page, table, type Pages } from './markdown.ts'

export const jobPages: Pages = {
  'jobs.md': indexPage,
  ...Object.fromEntries(Object.keys(jobTopics).map((name) => [`jobs/${name}.md`, () => topicPage(name)])),
}

function indexPage(): string {
  return page([
    '# Job reference',
    `The details behind the [user guide](../user/README.md). ${generatedNote} from the help topics.`,
    table(['topic', 'sections', 'in a terminal'], Object.entries(jobTopics).map(([name, { summary }]) => {
      const sections = (topicMarkdown(name).match(/(?<=^## ).*/gm) ?? [])
        .map((title) => `[${title}](jobs/${name}.md#${anchorOf(title)})`)
      return [`[${summary}](jobs/${name}.md)`, sections.join(' · '), code(`gridnode help ${name}`)]
    })),
    'A separate page lists [why a job stays, or is not checked](stays.md).',
  ])
}

function topicPage(name: string): string {
  // Links between topics are the same in both directories.
  const text = topicMarkdown(name).trimEnd().replaceAll(/(?<=\]\()\.\.\/[^)#]+/g, (path) =>
    relative('docs/reference/jobs', join('cli/topics', path)))
  return page([
    text,
    '---',
    `[All topics of the job reference](../jobs.md). ${generatedNote} from ${code(`gridnode help ${name}`)}.`,
  ])
}
