// Lists the members of the group `gridnode admin`, as part of command-table.ts.

import type { CommandTable } from './base/command.ts'

export const adminCommands: CommandTable = {
  invite: {
    role: 'administrator',
    summary: 'create an invitation token for a new site',
    load: async () => (await import('./commands/join.ts')).invite,
  },
  probe: {
    role: 'administrator',
    summary: 'run test jobs, and report what the compute nodes lack',
    load: async () => (await import('./commands/daemon/probe.ts')).probe,
  },
  reload: {
    role: 'administrator',
    summary: 'reload the configuration',
    load: async () => (await import('./commands/daemon/maintenance.ts')).reload,
  },
  drain: {
    role: 'administrator',
    summary: 'stop accepting new tasks',
    load: async () => (await import('./commands/daemon/maintenance.ts')).drain,
  },
  undrain: {
    role: 'administrator',
    summary: 'resume accepting new tasks',
    load: async () => (await import('./commands/daemon/maintenance.ts')).undrain,
  },
  clock: {
    role: 'administrator',
    summary: "show or confirm the site's time",
    load: async () => (await import('./commands/daemon/clock.ts')).clock,
  },
  backup: {
    role: 'administrator',
    summary: 'back up a running site',
    load: async () => (await import('./commands/daemon/maintenance.ts')).backup,
  },
  restore: {
    role: 'administrator',
    isLocal: true,
    summary: 'restore a site from a backup',
    load: async () => (await import('./commands/ledger/repair.ts')).restore,
  },
  repair: {
    role: 'administrator',
    isLocal: true,
    summary: 'check the database and repair damaged records',
    load: async () => (await import('./commands/daemon/repair-database.ts')).repair,
  },
  downgrade: {
    role: 'administrator',
    isLocal: true,
    summary: 'convert the data directory for the previous version',
    load: async () => (await import('./commands/daemon/downgrade.ts')).downgrade,
  },
  metrics: {
    role: 'administrator',
    summary: 'print metrics in the Prometheus text format',
    load: async () => (await import('./commands/health.ts')).metrics,
  },
  guests: {
    role: 'administrator',
    summary: 'list, cancel or block jobs from other sites',
    load: async () => (await import('./commands/guests.ts')).guests,
  },
}
