// The help topics on jobs. Each is a Markdown file in this directory, which `gridnode help` prints
// as plain text and `npm run docs` copies to docs/reference/jobs/.

import { readFileSync } from 'node:fs'
import { topicText } from './topic-text.ts'

const summaries = {
  inputs: 'input and output files',
  home: 'batch jobs that run at your own site',
  results: 'copy-back, files of running tasks, and restoring files',
  software: 'environments, modules and files in other directories',
  images: 'container images and remote data',
  tasks: 'limits, variables and restarts of a task',
  scripts: 'scheduler scripts and batch commands at other sites',
  scheduling: 'dependencies, deadlines and site selection',
  usage: 'measured usage and recommended requests',
  costs: 'charges, budgets and quotes',
  control: 'job ids, access, waiting and notifications',
  console: 'the web console',
  remote: 'limits of remote logins, tokens and sessions',
  renting: 'limits of rentals, preemption and checkpoints',
}

export const jobTopics = Object.fromEntries(
  Object.entries(summaries).map(([name, summary]) => [
    name,
    { summary, load: () => Promise.resolve(topicText(topicMarkdown(name))) },
  ]),
)

export function topicMarkdown(name: string): string {
  // The bundler relocates only literal paths.
  const directory = new URL('./', import.meta.url)
  return readFileSync(new URL(`${name}.md`, directory), 'utf8')
}
