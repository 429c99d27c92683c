/** The page about the REST API, from its OpenAPI document. */
import { openApiDocument } from '../../../src/http/rest/api/openapi.ts';
import type { Schema as NamedSchema } from '../../../src/base/model/json-schema.ts';
import { anchorOf, table } from './markdown.ts';

type Schema = NamedSchema & { readonly $ref?: string };
type Content = Readonly<Record<string, { readonly schema?: Schema }>>;

interface Operation {
  readonly summary: string;
  readonly parameters?: readonly {
    readonly in: string;
    readonly name: string;
    readonly required: boolean;
    readonly description: string;
  }[];
  readonly security: readonly Readonly<Record<string, readonly string[]>>[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<
    Record<string, { readonly description: string; readonly content?: Content }>
  >;
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

export function restPage(): string {
  const { paths, components } = openApiDocument('') as unknown as Document;
  const operations = Object.entries(paths).flatMap(([path, item]) =>
    Object.entries(item).map(([method, operation]) => ({
      title: `${method.toUpperCase()} ${path}`,
      operation,
    })),
  );
  return [
    INTRODUCTION,
    '## Routes',
    table(
      ['route', 'role', 'what it does'],
      operations.map(({ title, operation }) => [
        `[\`${title}\`](#${anchorOf(title)})`,
        roleOf(operation),
        operation.summary,
      ]),
    ),
    ...operations.flatMap(({ title, operation }) => operationSection(title, operation)),
    '## Objects',
    'Members are required unless they are marked optional. `a.b` is member `b` of object `a`; `a[]` is an item of the list `a`.',
    ...Object.entries(components.schemas).flatMap(([name, schema]) => schemaSection(name, schema)),
  ]
    .join('\n\n')
    .concat('\n');
}

const INTRODUCTION = `# REST API

<!-- Generated from the source; \`npm run docs\` writes it anew. -->

Every peer answers every request on its REST port (19999 unless \`peer.restPort\` says otherwise); a peer that does not lead asks the leader. \`GET /openapi.json\` gives the same description to programs. The routes that clients of Alluxio use are in [alluxio.md](../compatibility.md#alluxio), S3 in [compatibility.md](../compatibility.md#the-s3-port).

- Query parameters are URL-encoded once: \`curl -G URL --data-urlencode path=s3://bucket/key\`.
- Bodies of requests are JSON objects.
- A refused or failed request is answered with a \`Problem\` (\`application/problem+json\`). [errors.md](errors.md) lists its codes and statuses.
- A request may carry \`X-Request-Id\`; the answer repeats it, and the peer's log names it.
- A client that may repeat a change should send an \`Idempotency-Key\`. The change then [happens once](../behaviour.md#repeated-requests).
- A peer that has just woken from a pause [refuses changes](../behaviour.md#abandoned-changes) with 503. Send them again.
- A request may name its cluster in \`X-Ringload-Cluster\`. A peer of another cluster, which may have got the address of a former member, then answers 421.
- A peer works on a few large requests at once: listings, statuses of jobs, streams. Others wait up to 5 s for their turn, and are then answered with 503 and \`Retry-After\`.
- On a network, a request needs \`Authorization: Bearer TOKEN\` of a principal with the role of the route, or a greater one: [Access and teams](../access.md#roles).`;

/** The least role that the operation wants. */
function roleOf({ security }: Operation): string {
  const isOptional = security.some((one) => Object.keys(one).length === 0);
  if (isOptional || security.length === 0) return 'open';
  return Object.values(security[0] ?? {}).join();
}

function operationSection(title: string, operation: Operation): string[] {
  const parameters = operation.parameters ?? [];
  const takes = Object.values(operation.requestBody?.content ?? {}).map(({ schema }) => schema);
  const responses = Object.entries(operation.responses).filter(([status]) => status !== 'default');
  return [
    `### ${title}`,
    `${operation.summary}.`,
    ...(parameters.length === 0
      ? []
      : [
          table(
            ['parameter', 'in', 'meaning'],
            parameters.map((parameter) => [
              `\`${parameter.name}\``,
              parameter.in,
              `${parameter.description}${parameter.required ? '' : ' (optional)'}`,
            ]),
          ),
        ]),
    ...takes.map((schema) => `Body: ${typeOf(schema ?? {})}.`),
    table(
      ['status', 'answer'],
      responses.map(([status, { description, content = {} }]) => [
        status,
        [
          description,
          ...Object.entries(content).map(([type, { schema }]) =>
            schema === undefined ? `\`${type}\`` : typeOf(schema),
          ),
        ].join('; '),
      ]),
    ),
  ];
}

function schemaSection(name: string, schema: Schema): string[] {
  const alternatives = (schema.oneOf ?? []).map(({ required = [] }) => `\`${required.join(' ')}\``);
  return [
    `### ${name}`,
    ...(schema.description === undefined ? [] : [`${schema.description}.`]),
    ...(alternatives.length === 0
      ? []
      : [`Exactly one of ${alternatives.join(', ')} is required.`]),
    table(['member', 'type', 'meaning'], membersOf(schema, '')),
  ];
}

/** Rows for the members of an object, those of objects within it behind their owner's name. */
function membersOf(schema: Schema, prefix: string): string[][] {
  // Where alternatives are required, the line above the table tells them.
  const optionalUnless = schema.oneOf ? Object.keys(schema.properties ?? {}) : schema.required;
  return Object.entries(schema.properties ?? {}).flatMap(([name, member]) => {
    const isOptional = optionalUnless?.includes(name) !== true;
    const meaning = [
      ...(isOptional ? ['optional'] : []),
      ...(member.default === undefined ? [] : [`default \`${member.default}\``]),
      ...boundsOf(member),
      ...(member.description === undefined ? [] : [member.description]),
    ];
    const inner = member.items ?? member;
    const innerPrefix = `${prefix}${name}${member.items ? '[]' : ''}.`;
    return [
      [`\`${prefix}${name}\``, typeOf(member), meaning.join('; ')],
      ...(inner.properties ? membersOf(inner, innerPrefix) : []),
    ];
  });
}

function boundsOf(schema: Schema): string[] {
  const { minimum, maximum, maxLength, maxItems } = schema;
  return [
    ...(maximum === undefined ? [] : [`${minimum ?? 0} to ${maximum}`]),
    ...(maxLength === undefined ? [] : [`at most ${maxLength} characters`]),
    ...(maxItems === undefined ? [] : [`at most ${maxItems} items`]),
  ];
}

function typeOf(schema: Schema): string {
  if (schema.$ref !== undefined) {
    const name = schema.$ref.split('/').at(-1) ?? '';
    return `[${name}](#${anchorOf(name)})`;
  }
  if (schema.oneOf && !schema.properties) return schema.oneOf.map(typeOf).join(' or ');
  if (schema.enum && schema.enum.length > 20) return 'one of the [error codes](errors.md)';
  if (schema.enum) return schema.enum.map((value) => `\`${value}\``).join(', ');
  if (schema.items) return `list of ${typeOf(schema.items)}`;
  const example = schema.examples?.[0];
  const form = schema.format ?? schema.type ?? 'any';
  return example === undefined ? form : `${form}, as \`${example}\``;
}
