<?php

// A script that passes each request to the test's receiver, and works a little longer before it answers.

$context = stream_context_create(['http' => [
    'method' => 'POST',
    'header' => [
        'Content-Type: application/octet-stream',
        "Idempotency-Key: {$_SERVER['HTTP_IDEMPOTENCY_KEY']}",
        "Sealane-Attempt: {$_SERVER['HTTP_SEALANE_ATTEMPT']}",
    ],
    'content' => file_get_contents('php://input'),
    'ignore_errors' => true,
]]);
file_get_contents('http://' . getenv('RECEIVER'), false, $context);
usleep(30000);
http_response_code((int) explode(' ', $http_response_header[0])[1]);
echo 'the application has answered';
