<?php

// A receiver that looks headers up by their exact names, as verifiers do with the result of getallheaders().

function refuse(string $why): never
{
    http_response_code(400);
    exit($why);
}

function header_named(string $name): string
{
    return getallheaders()[$name] ?? refuse("no header $name");
}

$body = file_get_contents('php://input');
foreach (['webhook', 'svix'] as $prefix) {
    $signed = header_named("$prefix-id") . '.' . header_named("$prefix-timestamp") . '.' . $body;
    $expected = 'v1,' . base64_encode(hash_hmac('sha256', $signed, 'the key of the PHP receiver', true));
    if (!hash_equals($expected, header_named("$prefix-signature"))) {
        refuse('wrong signature');
    }
}
echo 'verified ', header_named('apikey') === 'open sesame' ? header_named('X-Tenant-ID') : 'without the API key';
