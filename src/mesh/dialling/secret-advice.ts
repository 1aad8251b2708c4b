// What the log and `status` say about a member with another cluster secret. It cannot report the mismatch itself.

export const secretAdvice = {
  what: "is running, but does not seem to accept this node's cluster secret",
  todo: "compare the secret files. During a rotation, restart this node with that member's --secret-file as its --next-secret-file, and follow the three passes in docs/operate/security.md",
} as const
